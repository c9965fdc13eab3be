package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// fedPartition is a partition of a sink as the member that feeds it tells.
type fedPartition struct {
	Member string `json:"member"`
	grid.SinkPartitionStatus
}

// showPump writes how far one sink is, partition by partition.
func (a *app) showPump(ctx context.Context, g *grid.Grid, name string) error {
	known := func(d grid.SinkDefinition) bool { return d.Name == name }
	if !slices.ContainsFunc(g.Sinks(), known) {
		return cli.Usagef("there is no sink %q: spacegrid sink list shows the existing ones", name)
	}
	all := askAll[[]grid.SinkStatus](ctx, g, "sinks")
	parts := []fedPartition{}
	for _, said := range all {
		for i := range said.Answer {
			if said.Answer[i].Sink != name {
				continue
			}
			for _, p := range said.Answer[i].Partitions {
				parts = append(parts, fedPartition{said.Member, p})
			}
		}
	}
	slices.SortStableFunc(parts, func(a, b fedPartition) int {
		return cmp.Or(cmp.Compare(b.LagMillis, a.LagMillis), cmp.Compare(b.BacklogChanges, a.BacklogChanges),
			cmp.Compare(b.DeadLetters, a.DeadLetters), cmp.Compare(a.Partition, b.Partition))
	})
	t := &cli.Table{Header: []string{"PARTITION", "MEMBER", "STATE", "BACKLOG", "BYTES", "LAG", "RATE/S", "RETRIES", "DEAD", "PARKED", "TROUBLE"}}
	for i := range parts {
		p := &parts[i]
		t.Add(p.Partition, p.Member, p.State, p.BacklogChanges, sizeText(p.BacklogBytes), lagText(time.Duration(p.LagMillis)*time.Millisecond),
			int(p.Rate), p.Retries, p.DeadLetters, p.Parked, p.Trouble)
	}
	return errors.Join(a.Show(parts, t), silent(a, all))
}
