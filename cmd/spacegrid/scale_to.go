package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

func (a *app) scaleToCommand() *cobra.Command {
	var shrink bool
	var wait time.Duration
	var probe string
	c := &cobra.Command{
		Use: "to MEMBERS", Short: "Set the number of members, and let those with the highest ordinals leave",
		Long: `The members must be named PREFIX-0, PREFIX-1 and so on, like the pods of a StatefulSet.
Those with an ordinal of MEMBERS or more leave, and are kept out until the number is
raised again. Members with other names are not affected. The command starts and stops
no process: run it before you change the number of processes.`,
		Example: `  spacegrid scale to 3 --wait && kubectl scale statefulset sg --replicas 3`,
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			members, err := strconv.Atoi(args[0])
			if err != nil || members < 1 {
				return cli.Usagef("%q is not a number of members", args[0])
			}
			// The duration of --wait is optional, so "--wait 10m" arrives as an argument.
			if len(args) == 2 && (!c.Flags().Changed("wait") || c.Flags().Set("wait", args[1]) != nil) {
				return cli.Usagef("unexpected %q: write scale to 3, or scale to 3 --wait 10m", args[1])
			}
			reached := false
			err = a.manage(c, func(ctx context.Context, g *grid.Grid) error {
				reached = true
				err := manage.ScaleTo(ctx, g, members, shrink)
				switch {
				case errors.Is(err, cluster.ErrLevel) && len(g.Members()) <= members:
					// A deployment runs this command at every rollout, also between two steps of an upgrade.
					a.Notef("no member has to leave; the number is not recorded before spacegrid upgrade finish")
					return nil
				case err != nil:
					return err
				case wait <= 0:
					a.Notef("set; spacegrid scale status shows the progress")
					return nil
				}
				return a.awaitScale(c.Context(), g, wait, func(s *scale.Status) bool {
					return s.Target != nil && s.Target.Members == members && len(s.Target.Leaving) == 0
				})
			})
			if !reached && probe != "" {
				return a.unlessStandby(c, probe, err)
			}
			return err
		},
	}
	c.Flags().BoolVar(&shrink, "copies-may-shrink", false, "proceed even if fewer members remain than the configured number of copies")
	c.Flags().StringVar(&probe, "unless-standby", "", "URL of the members' /primaryz: succeed without a change if they are a standby site")
	c.Flags().DurationVar(&wait, "wait", 0, "how long to wait until the surplus members have left; it does not wait for new ones")
	c.Flags().Lookup("wait").NoOptDefVal = "1h"
	return c
}
