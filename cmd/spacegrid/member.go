package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

func (a *app) memberCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "member",
		Short: "List, drain and remove the members of the cluster",
		Long: `To add a member, start it with --join. To remove a running member, use "leave". If a
member is permanently gone, declare it "lost" and then remove it.`,
		Example: `  spacegrid member leave m4 --wait 10m
  spacegrid member lost m3 --wait 10m && spacegrid member remove m3`,
	}
	c.AddCommand(
		a.scaleView("list", "Show what each member holds and leads, and which members are away", a.showMembers),
		a.memberChange(manage.Drain, "Move a member's replicas to other members, but keep it in the cluster"),
		a.memberChange(manage.Undrain, "Let a drained or leaving member hold replicas again"),
		a.memberChange(manage.Leave, "Drain a member and remove it; its process then exits, or waits with --after-leave wait"),
		a.memberChange(manage.Lost, "Declare a member permanently lost, so that its replicas are rebuilt"),
		a.memberChange(manage.Remove, "Remove a drained or lost member that holds no replicas"),
		a.drainLeadersCommand(),
		a.memberChange(manage.UndrainLeaders, "Let a member lead again after drain-leaders"),
		a.mayStopCommand(),
		a.profileCommand(),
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
		leads := commaList(m.Leads)
		if m.AvoidsLeading != "" {
			leads += " (" + m.AvoidsLeading + ")"
		}
		t.Add(m.Name, m.State, m.Voter, commaList(m.Replicas), leads, away)
	}
	return a.Show(s.Members, t)
}

func (a *app) drainLeadersCommand() *cobra.Command {
	var wait time.Duration
	c := &cobra.Command{
		Use: manage.DrainLeaders + " MEMBER", Short: "Move the leaderships off a member, but leave its replicas there", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.manage(c, func(ctx context.Context, g *grid.Grid) error {
				if err := manage.Member(ctx, g, manage.DrainLeaders, args[0], false); err != nil {
					return err
				}
				if wait > 0 {
					return a.awaitScale(c.Context(), g, wait, func(s *scale.Status) bool { return s.LedByOthers(args[0]) })
				}
				a.Notef("started; spacegrid member list shows the leaders")
				return nil
			})
		},
	}
	c.Flags().DurationVar(&wait, "wait", 0, "how long to wait until other members lead its groups")
	return c
}

func (a *app) mayStopCommand() *cobra.Command {
	return &cobra.Command{
		Use: "may-stop MEMBER", Short: "Check that every group has a quorum without a member; the exit status is 5 if not", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				s, err := manage.Status(ctx, g)
				if err != nil {
					return err
				}
				i := slices.IndexFunc(s.Members, func(m scale.Member) bool { return m.Name == args[0] })
				switch {
				case i < 0:
					return manage.NoMember(args[0])
				case s.Members[i].MayStop:
					a.Notef("member %s may stop", args[0])
					return nil
				}
				a.noteAll(append(s.Notes, stopBlockers(s.Members[i])...))
				return cli.Exit(cli.ExitConflict)
			})
		},
	}
}

// stopBlockers says for each member that may not stop why that is so.
func stopBlockers(members ...scale.Member) (lines []string) {
	for _, m := range members {
		switch {
		case m.MayStop:
		case m.NeededBy == nil:
			return []string{"the member that answers runs an earlier release, and cannot tell which members may stop"}
		case len(m.NeededBy) == 0:
			lines = append(lines, fmt.Sprintf("member %s may not stop while a group has no leader", m.Name))
		default:
			lines = append(lines, fmt.Sprintf("member %s may not stop: groups %s have no quorum without it", m.Name, commaList(m.NeededBy)))
		}
	}
	return lines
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
					a.Notef("started; spacegrid scale status shows the progress")
				}
				return nil
			})
		},
	}
	if do != manage.Undrain && do != manage.UndrainLeaders && do != manage.Remove {
		c.Flags().BoolVar(&shrink, "copies-may-shrink", false, "proceed even if fewer members remain than the configured number of copies")
		c.Flags().DurationVar(&wait, "wait", 0, "how long to wait for other members to take over its replicas")
	}
	return c
}
