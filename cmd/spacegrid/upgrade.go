package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// upgradeView is how far the members are with an upgrade. Its fields are for scripts too.
type upgradeView struct {
	Agreed  space.Level        `json:"agreed"` // what all members decide and write
	Newest  space.Level        `json:"newest"` // the highest that any of them knows
	Members []upgradeMember    `json:"members"`
	HeldBy  []cluster.MemberID `json:"held_by"` // those that keep the upgrade from being finished
	Next    string             `json:"next"`    // the command to run next; empty if there is nothing to do
}

type upgradeMember struct {
	Name    cluster.MemberID `json:"name"`
	Version string           `json:"version"`
	Level   space.Level      `json:"level"`
	State   string           `json:"state"` // ready, older or away
}

const (
	memberOlder = "older"
	memberAway  = "away"
)

func (a *app) upgradeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "upgrade",
		Short: "Show the progress of a rolling upgrade, and finish it",
		Long: `Upgrade members one at a time: stop one, start it with the newer release, wait until it
is ready, then continue with the next. Until you finish the upgrade, members write data
that the previous release can read, so each can be rolled back.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(
		&cobra.Command{
			Use:   "status",
			Short: "Show which release each member runs, and what remains to be done",
			Args:  cobra.NoArgs,
			RunE: func(c *cobra.Command, _ []string) error {
				return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
					v, _, err := upgradeOf(ctx, g)
					if err != nil {
						return err
					}
					return a.showUpgrade(v)
				})
			},
		},
		&cobra.Command{
			Use:   "finish",
			Short: "Enable the newer release's features; members cannot be rolled back afterwards",
			Args:  cobra.NoArgs,
			RunE: func(c *cobra.Command, _ []string) error {
				return a.WithGrid(c.Context(), a.finishUpgrade)
			},
		},
	)
	return c
}

// finishUpgrade has the level raised, and ends with the status of a conflict if a member
// holds it back.
func (a *app) finishUpgrade(ctx context.Context, g *grid.Grid) error {
	v, by, err := upgradeOf(ctx, g)
	if err != nil {
		return err
	}
	if by != nil {
		reply, err := by.Control(ctx, &cluster.RaiseLevel{Level: v.Newest})
		if err == nil {
			err = reply.Err()
		}
		if errors.Is(err, cluster.ErrNotUpgraded) {
			a.Notef("error: %s", cli.Printable(reply.Detail))
		} else if err != nil {
			return err
		}
		refused := err != nil
		if v, _, err = upgradeOf(ctx, g); err != nil {
			return err
		}
		if !refused {
			return a.showUpgrade(v)
		}
	}
	return errors.Join(a.showUpgrade(v), cli.Exit(cli.ExitConflict))
}

// upgradeOf asks one member after the other until one can say how far the upgrade is, and
// returns that one too. Those of version 0.1.0-dev cannot: if all are, none is upgraded yet.
func upgradeOf(ctx context.Context, g *grid.Grid) (v *upgradeView, by cluster.Service, err error) {
	v = &upgradeView{Newest: space.NewestLevel}
	answered := false
	for _, m := range g.Members() {
		if m.State == cluster.Lost {
			continue
		}
		one := upgradeMember{Name: m.ID, State: memberAway}
		svc, failed := engine.Router(g).Member(ctx, m.ID)
		if failed == nil {
			var b []byte
			if b, failed = svc.Inspect(ctx, "upgrade"); failed == nil {
				v = &upgradeView{}
				if err := json.Unmarshal(b, v); err != nil {
					return nil, nil, fmt.Errorf("member %s: %w", m.ID, err)
				}
				v.Next = v.next()
				return v, svc, nil
			}
		}
		if errors.Is(failed, space.ErrInvalid) {
			one.State, answered = memberOlder, true
		}
		err = errors.Join(err, fmt.Errorf("member %s: %w", m.ID, failed))
		v.Members, v.HeldBy = append(v.Members, one), append(v.HeldBy, m.ID)
	}
	if !answered {
		return nil, nil, err
	}
	v.Next = v.next()
	return v, nil, nil
}

// next returns the command to run next.
func (v *upgradeView) next() string {
	switch {
	case v.Agreed >= v.Newest:
		return ""
	case len(v.HeldBy) > 0:
		return "spacegrid upgrade status"
	}
	return "spacegrid upgrade finish"
}

// showUpgrade shows who runs what, and says what it means.
func (a *app) showUpgrade(v *upgradeView) error {
	t := &cli.Table{Header: []string{"MEMBER", "VERSION", "KNOWS LEVEL", "STATE"}}
	for _, m := range v.Members {
		version := m.Version
		if version == "" {
			version = "-"
		}
		t.Add(m.Name, version, m.Level, m.State)
	}
	if err := a.Show(v, t); err != nil || a.Flags.Output == cli.OutputJSON {
		return err
	}
	a.Notef("%s", strings.Join(v.words(), "\n"))
	return nil
}

// words says how far the upgrade is, who holds it back, and what to do next.
func (v *upgradeView) words() []string {
	lines := []string{fmt.Sprintf("the grid is at level %d, the newest that a member knows is %d", v.Agreed, v.Newest)}
	for _, m := range v.Members {
		switch m.State {
		case memberAway:
			lines = append(lines, fmt.Sprintf("%s does not answer: start it, with an empty data directory if its data is lost", m.Name))
		case memberOlder:
			lines = append(lines, fmt.Sprintf("%s runs an earlier release: stop it, and start it with the newer one", m.Name))
		}
	}
	switch {
	case v.Agreed >= v.Newest:
		return append(lines, "the upgrade is finished")
	case len(v.HeldBy) > 0:
		return append(lines, "then look again: "+v.Next)
	}
	return append(lines, "until the upgrade is finished every member can go back to the release before; finish it with: "+v.Next)
}
