package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/room"
)

func (a *app) roomCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "room",
		Short: "Show waiting rooms, and change their limits while they run",
		Long: `A waiting room admits visitors to the routes of a unit as fast as the grid's load allows.
A change takes effect within a second, and outlasts updates of the unit.`,
		Example: `  spacegrid room list
  spacegrid room set shop sale --opens 2030-05-01T10:00:00+02:00 --per-minute 6000
  spacegrid room pause shop sale`,
	}
	c.AddCommand(
		a.roomListCommand(), a.roomSetCommand(), a.roomCloseCommand(), a.roomRemoveCommand(),
		a.roomChangeCommand("pause", "Admit nobody, while visitors go on joining the queue", &room.Change{Paused: new(true)}),
		a.roomChangeCommand("open", "Admit visitors again, after a pause or a close", &room.Change{Paused: new(false), Closed: new(false)}),
	)
	return c
}

func (a *app) roomListCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the waiting rooms, with their queues and limits", Args: cobra.NoArgs,
		Long: `WAITING and ADMITTED count tickets, also those whose holders have left. RATE is the admissions
a minute that are allowed now, and WAIT an estimate for the end of the queue. REFUSED counts the
requests that got no place because their address had taken PER ADDRESS places in an hour.`,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				rooms, err := room.List(ctx, g)
				if err != nil {
					return err
				}
				return a.Show(rooms, roomTable(rooms...))
			})
		},
	}
}

func roomTable(rooms ...room.Status) *cli.Table {
	t := &cli.Table{Header: []string{
		"UNIT", "ROOM", "STATE", "WAITING", "WAIT", "ADMITTED", "RATE", "LIMITED BY", "PER MINUTE", "ACTIVE", "STAY", "OPENS", "SET BY", "PER ADDRESS", "REFUSED",
	}}
	limit := func(n int64) string {
		if n == 0 {
			return "-"
		}
		return fmt.Sprint(n)
	}
	for i := range rooms {
		r, setBy := &rooms[i], "program"
		if r.Overridden {
			setBy = "operator"
		}
		t.Add(r.Unit, r.Room, r.State, r.Waiting, time.Duration(r.WaitSeconds)*time.Second, r.Admitted, r.Rate, r.LimitedBy,
			limit(r.PerMinute), limit(r.Active), time.Duration(r.StaySeconds*float64(time.Second)), timeCell(r.Opens), setBy, limit(r.PerAddress), r.Refused)
	}
	return t
}

// roomChangeCommand returns a command that applies change, which its flags may still fill.
func (a *app) roomChangeCommand(verb, short string, change *room.Change) *cobra.Command {
	return &cobra.Command{
		Use: verb + " UNIT ROOM", Short: short, Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				status, err := room.Set(ctx, g, args[0], args[1], change)
				if err != nil {
					return err
				}
				return a.Show(status, roomTable(status))
			})
		},
	}
}

func (a *app) roomCloseCommand() *cobra.Command {
	change := room.Change{Closed: new(true)}
	c := a.roomChangeCommand("close", "Turn new visitors away, as when all is sold; those who wait keep their places", &change)
	c.Flags().StringVar(&change.Message, "message", "", "what visitors are told")
	return c
}

func (a *app) roomSetCommand() *cobra.Command {
	var change room.Change
	c := a.roomChangeCommand("set", "Override limits that the program has declared", &change)
	flags := c.Flags()
	perMinute := flags.Int64("per-minute", 0, "most admissions in a minute; 0 leaves it to the load")
	active := flags.Int64("active", 0, "most admitted visitors whose tickets are neither spent nor expired; 0 is no limit")
	perAddress := flags.Int64("per-address", 0, "most places that one address gets from each instance in an hour; a change starts the count again")
	stay := flags.Duration("stay", 0, "how long a ticket admits")
	opens := flags.String("opens", "", "the start, at which all who wait are shuffled: a time in RFC 3339, or a duration from now")
	flags.BoolVar(&change.Defaults, "defaults", false, "return to the program's limits first")
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		if flags.Changed("per-minute") {
			change.PerMinute = perMinute
		}
		if flags.Changed("active") {
			change.Active = active
		}
		if flags.Changed("per-address") {
			change.PerAddress = perAddress
		}
		if flags.Changed("stay") {
			change.StaySeconds = new(stay.Seconds())
		}
		if flags.Changed("opens") {
			change.Opens, err = parseStart(*opens)
		}
		if err == nil && change == (room.Change{}) {
			return cli.Usagef("give --per-minute, --active, --per-address, --stay, --opens or --defaults")
		}
		return err
	}
	return c
}

func parseStart(text string) (*time.Time, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return new(time.Now().Add(d)), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return nil, cli.Usagef("--opens takes a time such as 2030-05-01T10:00:00+02:00, or a duration such as 15m")
	}
	return &at, nil
}

func (a *app) roomRemoveCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "remove UNIT ROOM", Short: "Remove a waiting room, which voids its tickets", Args: cobra.ExactArgs(2),
		Long: "A unit that still has the room begins it anew, empty and open, with the program's limits.",
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				err := room.Remove(ctx, g, args[0], args[1], force)
				if err == nil {
					a.Notef("room %s of unit %s is removed", cli.Quoted(args[1]), cli.Quoted(args[0]))
				}
				return err
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "also if visitors are waiting, who lose their places")
	return c
}
