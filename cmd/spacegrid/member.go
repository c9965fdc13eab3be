package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/manage"
	"github.com/spacegrid/spacegrid/internal/scale"
)

func (a *app) memberCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "member",
		Short: "List the members, and take one out of the cluster",
		Long: `A member joins by being started with --join. One that runs goes with "leave"; one that is
gone for good is declared "lost", and then removed.`,
		Example: `  spacegrid member leave m4 --wait 10m
  spacegrid member lost m3 --wait 10m && spacegrid member remove m3`,
	}
	c.AddCommand(
		a.scaleView("list", "Show what each member holds and leads, and who is away", a.showMembers),
		a.memberChange(manage.Drain, "Move a member's replicas to the others; it stays a member"),
		a.memberChange(manage.Undrain, "Let a drained or leaving member hold replicas again"),
		a.memberChange(manage.Leave, "Drain a member and remove it; its process ends then"),
		a.memberChange(manage.Lost, "Declare that a member never returns, so that its copies are made anew"),
		a.memberChange(manage.Remove, "Forget a drained or lost member that holds nothing"),
	)
	return c
}

func (a *app) showMembers(s *scale.Status) error {
	t := &cli.Table{Header: []string{"MEMBER", "STATE", "VOTER", "HOLDS", "LEADS", "AWAY SINCE"}}
	for _, m := range s.Members {
		away := "-"
		if !m.AwaySince.IsZero() {
			away = m.AwaySince.Format(time.RFC3339)
		}
		t.Add(m.Name, m.State, m.Voter, commaList(m.Replicas), commaList(m.Leads), away)
	}
	return a.Show(s.Members, t)
}

func commaList[T any](list []T) string {
	return cmp.Or(strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ","), "-")
}

func (a *app) memberChange(do, short string) *cobra.Command {
	var shrink bool
	var wait time.Duration
	c := &cobra.Command{
		Use: do + " MEMBER", Short: short, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.manage(c, func(ctx context.Context, g *grid.Grid) error {
				if err := manage.Member(ctx, g, do, args[0], shrink); err != nil {
					return err
				}
				if wait > 0 {
					return a.awaitScale(c.Context(), g, wait, func(s *scale.Status) bool { return s.DoneWith(args[0]) })
				}
				if c.Flags().Lookup("wait") != nil {
					a.Notef("begun; spacegrid scale status shows how far it is")
				}
				return nil
			})
		},
	}
	if do != manage.Undrain && do != manage.Remove {
		c.Flags().BoolVar(&shrink, "copies-may-shrink", false, "go on even if fewer members are left than there are to be copies")
		c.Flags().DurationVar(&wait, "wait", 0, "wait up to this long until the others have what it held")
	}
	return c
}
