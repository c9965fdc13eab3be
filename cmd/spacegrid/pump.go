package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// watchEvery is how often -w shows the status anew.
const watchEvery = time.Second

func (a *app) pumpCommand() *cobra.Command {
	c := &cobra.Command{Use: "pump", Short: "Monitor and control the delivery of changes to sinks", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	c.AddCommand(a.pumpStatusCommand(), a.pumpDeadCommand(),
		a.pumpOrderCommand("pause", "Pause a sink; its changes queue up until it is resumed, even across leader changes",
			func(ctx context.Context, g *grid.Grid, name string) error {
				return alterSink(ctx, g, name, "paused", grid.SinkAlteration{Paused: new(true)})
			}),
		a.pumpOrderCommand("resume", "Resume a paused sink; after a restore, it first catches up from the backup",
			func(ctx context.Context, g *grid.Grid, name string) error {
				if err := alterSink(ctx, g, name, "paused", grid.SinkAlteration{Paused: new(false)}); err != nil {
					return err
				}
				return manage.AwaitCatchUp(ctx, g, name)
			}),
		a.pumpFlushCommand(), a.pumpResyncCommand())
	return c
}

func (a *app) pumpOrderCommand(verb, short string, do func(context.Context, *grid.Grid, string) error) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " SINK",
		Short: short,
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error { return do(ctx, g, args[0]) })
		},
	}
}

func (a *app) pumpResyncCommand() *cobra.Command {
	var yes, force bool
	c := &cobra.Command{
		Use:   "resync SINK",
		Short: "Rebuild a sink from the grid's current entries",
		Long: `Resync replaces the contents of a sink with a snapshot of every partition. That includes
data written by another grid, and the sink's dead letters. Afterwards the sink receives
changes as usual. The resync starts immediately; use spacegrid pump flush to wait for it
to finish.

Rows that no sink wrote stay in a mapped table, unless it has foreign_rows: delete. A broker
keeps its messages, and gets a reset for each partition, followed by its entries.

A sink that gets whole transactions, such as one of existing tables, is not resynced while it
has dead letters, because parts of their transactions would be written. Settle them first.
Nor is one with shared tables, whose rows would lose what SQL writes meanwhile.

A resync checks no bounds. So if a shared table has counters, even --force is refused while
the sink has a backlog that it can still write. Resume and flush the sink first.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !yes {
				return cli.Usagef("what sink %s holds will be replaced: say --yes", args[0])
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if force {
					ctx = source.WithOverwrite(ctx)
				}
				if !force && holdsTransactions(ctx, g, args[0]) {
					return &space.Error{
						Code: space.CodeConflict, Detail: "sink " + args[0] + " holds transactions as dead letters, and a resync would write parts of them",
						Hint: "nothing was changed; see spacegrid pump dead list " + args[0] + ", and replay or drop them, or say --force",
					}
				}
				if err := manage.ResyncSink(ctx, g, args[0]); err != nil {
					return err
				}
				if slices.ContainsFunc(g.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == args[0] && d.Paused }) {
					a.Notef("the sink is paused, so the resync begins with: spacegrid pump resume %s", args[0])
				}
				return nil
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the sink's contents are replaced")
	c.Flags().BoolVar(&force, "force", false, "go on although parts of transactions that are dead letters may be written, or SQL's writes to shared tables undone")
	return c
}

func (a *app) pumpStatusCommand() *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use:   "status [SINK]",
		Short: "Show each sink's backlog and problems, with advice",
		Long: `Status shows the state of every sink, or the partitions of one sink, those with the
oldest changes first. The states are:

  ok         no problem
  behind     its lag or backlog exceeds the members' limit (see serve --help)
  refused    it rejects some changes, or a whole partition
  retrying   it has just failed
  away       it has been failing for some time
  held back  writes are waiting for it (backpressure)
  paused     delivery is paused

Lines that start with ! give advice. With -o json, they are in the advice field of each
member's response.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			show := a.showPumps
			if len(args) == 1 {
				show = func(ctx context.Context, g *grid.Grid) error { return a.showPump(ctx, g, args[0]) }
			}
			if !watch {
				return a.WithGrid(c.Context(), show)
			}
			g, err := a.Dial(c.Context())
			if err != nil {
				return err
			}
			defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
			return a.watchPumps(c.Context(), g, show)
		},
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every second")
	return c
}

// watchPumps shows a status until ctx ends.
func (a *app) watchPumps(ctx context.Context, g *grid.Grid, show func(context.Context, *grid.Grid) error) error {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for {
		if a.Flags.Output == cli.OutputTable && cli.IsTerminal(a.Out) {
			if _, err := io.WriteString(a.Out, "\x1b[H\x1b[2J"); err != nil {
				return err
			}
		}
		round, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
		err := show(round, g)
		cancel()
		var quiet *cli.QuietError
		if err != nil && !errors.As(err, &quiet) && ctx.Err() == nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// showPumps writes the status of all sinks once.
func (a *app) showPumps(ctx context.Context, g *grid.Grid) error {
	all := askAll[[]grid.SinkStatus](ctx, g, "sinks")
	if a.Flags.Output == cli.OutputJSON {
		return errors.Join(a.JSON(adviseSinks(all, g.Sinks())), silent(a, all))
	}
	lines := sumSinks(all, g.Sinks())
	t := &cli.Table{Header: []string{"SINK", "KIND", "NEED", "STATE", "BACKLOG", "BYTES", "LAG", "RATE/S", "BATCH", "RETRIES", "BREAKER", "DEAD", "PARKED"}}
	hosted := slices.ContainsFunc(lines, func(l sinkLine) bool { return l.host != "" })
	if hosted {
		t.Header = append(t.Header, "HOST")
	}
	for i := range lines {
		l := &lines[i]
		need := "optional"
		if l.required {
			need = "required"
		}
		row := []any{l.name, l.kind, need, l.state, l.backlog, sizeText(l.bytes), lagText(l.lag), int(l.rate), int(l.batch), l.retries, l.breaker, l.dead, l.parked}
		if hosted {
			row = append(row, cmp.Or(l.host, "-"))
		}
		t.Add(row...)
	}
	err := a.Show(nil, t)
	for i := range lines {
		for _, text := range lines[i].advice() {
			if _, wrote := io.WriteString(a.Out, cli.Printable("! "+lines[i].name+": "+strings.ReplaceAll(text, "\n", " "))+"\n"); err == nil {
				err = wrote
			}
		}
	}
	return errors.Join(err, a.showReadersAfterSinks(ctx, g), silent(a, all))
}
