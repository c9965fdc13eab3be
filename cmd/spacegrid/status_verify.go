package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// comparedPartition is how the replicas of one partition compared.
type comparedPartition struct {
	Partition int    `json:"partition"`
	Group     uint32 `json:"group"`
	Result    string `json:"result"`
	Reason    string `json:"reason,omitempty"`
	Seq       uint64 `json:"seq"`
	Misplaced uint64 `json:"misplaced,omitempty"`
	Replicas  []struct {
		Member string `json:"member"`
		State  string `json:"state,omitempty"`
		Odd    bool   `json:"odd,omitempty"`
	} `json:"replicas,omitempty"`
}

// verify has every leader compare the replicas of its partitions, and shows those
// that are not equal. It ends with a status of its own if any differ; what cannot be
// compared at the moment does not, and neither do misplaced entries.
func (a *app) verify(ctx context.Context, g *grid.Grid) error {
	all := askAll[[]comparedPartition](ctx, g, "verify")
	t := &cli.Table{Header: []string{"PARTITION", "GROUP", "LEADER", "SEQ", "RESULT", "DIFFERS"}}
	equal, reported, misplaced, differ := map[int]bool{}, map[int]bool{}, uint64(0), false // two leaders may report a partition
	for i := range all {
		for _, p := range all[i].Answer {
			var odd []string
			for _, r := range p.Replicas {
				if r.Odd {
					odd = append(odd, r.Member)
				}
			}
			slices.Sort(odd)
			reported[p.Partition] = true
			misplaced += p.Misplaced
			if p.Result == "equal" {
				equal[p.Partition] = true
				continue
			}
			result := p.Result
			differ = differ || result != "not compared"
			if p.Reason != "" {
				result += ": " + p.Reason
			}
			t.Add(p.Partition, p.Group, all[i].Member, p.Seq, result, cmp.Or(strings.Join(odd, " "), "-"))
		}
	}
	a.Notef("the replicas of %d of %d partitions are equal", len(equal), g.Partitions())
	if missed := g.Partitions() - len(reported); missed > 0 {
		a.Notef("%d partitions were not compared, because they had no leader or it changed meanwhile: run this again", missed)
	}
	if misplaced > 0 {
		a.noteMisplaced(misplaced)
	}
	err := errors.Join(a.Show(all, t), silent(a, all))
	if err == nil && differ {
		return cli.Exit(cli.ExitError)
	}
	return err
}

func (a *app) noteMisplaced(entries uint64) {
	a.Notef(`misplaced entries: %d (they are in the wrong partition, where only scans find them: see "Misplaced entries" in docs/upgrade.md)`, entries)
}
