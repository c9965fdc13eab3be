package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// told is what one member says of itself, or why it does not.
type told[T any] struct {
	Member string `json:"member"`
	Error  string `json:"error,omitempty"`
	Answer T      `json:"answer,omitzero"`
	err    error
}

// askAll asks every member of the cluster about itself.
func askAll[T any](ctx context.Context, g *grid.Grid, what string) []told[T] {
	members := engine.Router(g).State().Members
	all := make([]told[T], len(members))
	var wg sync.WaitGroup
	for i := range members {
		wg.Go(func() {
			id := members[i].ID
			all[i].Member = string(id)
			if err := ask(ctx, g, id, what, &all[i].Answer); err != nil {
				all[i].Error, all[i].err = err.Error(), err
			}
		})
	}
	wg.Wait()
	return all
}

func ask(ctx context.Context, g *grid.Grid, id cluster.MemberID, what string, answer any) error {
	svc, err := engine.Router(g).Member(ctx, id)
	if err != nil {
		return err
	}
	b, err := svc.Inspect(ctx, what)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, answer)
}

// statusView is what a member answers about itself.
type statusView struct {
	Member  string `json:"member"`
	Cluster string `json:"cluster"`
	Formed  bool   `json:"formed"`
	Ready   bool   `json:"ready"`
	Entries int    `json:"entries"`
	Bytes   int64  `json:"bytes"`
	Missing string `json:"missing,omitempty"`
	Waiting string `json:"waiting,omitempty"` // why there is no cluster yet
	Groups  []struct {
		Group      uint32 `json:"group"`
		Role       string `json:"role"`
		Serving    bool   `json:"serving"`
		Term       uint64 `json:"term"`
		Leader     string `json:"leader"`
		Applied    uint64 `json:"applied"`
		Partitions int    `json:"partitions"`
		State      string `json:"state,omitempty"`
		Differing  []int  `json:"differing,omitempty"` // partitions
		Mended     uint64 `json:"mended,omitempty"`
	} `json:"groups"`
}

func (a *app) statusCommand() *cobra.Command {
	verify := false
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the state of the grid: members, groups, leaders, entries",
		Long: `Show the state of the grid, with one line per group and member. Group 0 is the control
group: it replicates the cluster's own state and has no partitions. The other groups
hold the entries. Alarms follow on standard error.

If the cluster has not formed yet, status reports what the members are waiting for and
waits until --timeout; spacegrid doctor does not wait.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.withCluster(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if verify {
					return a.verify(ctx, g)
				}
				return a.status(ctx, g)
			})
		},
	}
	c.Flags().BoolVar(&verify, "verify", false, "compare the replicas of every partition, replace any that disagree with the majority, and count misplaced entries")
	return c
}

func (a *app) status(ctx context.Context, g *grid.Grid) error {
	all := askAll[statusView](ctx, g, "status")
	for began := time.Now(); slices.ContainsFunc(all, starting) && time.Since(began) < min(startingFor, a.Flags.Timeout/2) && cli.Sleep(ctx, askAgain); {
		all = askAll[statusView](ctx, g, "status")
	}
	t := &cli.Table{Header: []string{"MEMBER", "GROUP", "ROLE", "LEADER", "TERM", "APPLIED", "PARTITIONS", "STATE"}}
	for i := range all {
		m := &all[i]
		if m.Error != "" {
			t.Add(m.Member, "-", "unreachable", "-", "-", "-", "-", "-")
			continue
		}
		if m.Answer.Missing != "" {
			a.Notef("a part of the grid does not start: %s", m.Answer.Missing)
		}
		for _, x := range m.Answer.Groups {
			if x.Term == 0 {
				x.State = cmp.Or(x.State, "starting")
			}
			t.Add(m.Member, x.Group, x.Role, x.Leader, x.Term, x.Applied, x.Partitions, cmp.Or(x.State, "ok"))
			if len(x.Differing) > 0 {
				a.Notef("the replicas of partitions %v of group %d differ, and no majority says which is right: %s serves its own; "+
					"start a member that is wrong with an empty data directory", x.Differing, x.Group, m.Member)
			}
		}
	}
	defer a.noteAlarms(ctx, g, all)
	return errors.Join(a.Show(all, t), silent(a, all))
}

// noteAlarms writes the grid's alarms for people, if a member that has answered knows of alarms.
func (a *app) noteAlarms(ctx context.Context, g *grid.Grid, all []told[statusView]) {
	var names []string
	for i := range all {
		if all[i].Error == "" {
			names = append(names, all[i].Member)
		}
	}
	if v := new(overview.View); askFirst(ctx, g, names, "overview", v) == nil {
		v.LogInBy(a.Flags.Login())
		writeAlarms(a.Err, v)
	}
}

// startingFor is how long status waits for the groups of a cluster that has just been formed.
const startingFor = time.Second

// starting reports whether a member has a group that has never had a leader, or is yet to open any
// but the control group.
func starting(m told[statusView]) bool {
	for _, x := range m.Answer.Groups {
		if x.Term <= 1 && x.Leader == "" {
			return true
		}
	}
	return len(m.Answer.Groups) == 1 && !m.Answer.Ready
}

// silent says which members did not answer, and makes the command end with the
// status for that.
func silent[T any](a *app, all []told[T]) error {
	if len(all) > 0 && access.Refused(all[0].err) {
		return all[0].err
	}
	n := 0
	for i := range all {
		if all[i].Error != "" {
			n++
			a.Notef("%s does not answer: %s", all[i].Member, all[i].Error)
		}
	}
	if n == 0 {
		return nil
	}
	a.Notef("%d of %d members do not answer: start them again, or look at their logs", n, len(all))
	return cli.Exit(cli.ExitUnavailable)
}
