package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// maxConfigBytes bounds a file of settings with its comments, of which a reader's plan has one for each constraint. The grid has its own limits.
const maxConfigBytes = 16 << 20

func (a *app) sinkCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "sink",
		Short: "Define destinations for committed changes, in addition to the members' stores",
		Long: `Every committed change is delivered, in order, to each member's store and to the sinks
defined here. The leader of a partition delivers its changes to these sinks. A required
sink never misses a change: changes are kept until it has them, and writes are held back
before the backlog grows too large. An optional sink that was unavailable for too long
starts over from a snapshot.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.sinkAddCommand(), a.sinkLoadCommand(), a.sinkListCommand(), a.sinkAlterCommand(), a.sinkRemoveCommand())
	return c
}

func (a *app) sinkRemoveCommand() *cobra.Command {
	var force bool
	c := a.pumpOrderCommand("remove", "Remove a sink that has all writes; the data it holds is not deleted", func(ctx context.Context, g *grid.Grid, name string) error {
		if err := notStore(g.Sinks(), name, "removed"); err != nil {
			return err
		}
		var lacking error
		if r := knownReader(g, name); r == nil || r.Sink == 0 { // a reader's sink is refused in any case
			lacking = g.CheckDelivered(ctx, name)
		}
		return a.unlessUndelivered(lacking, force, func() error { return g.RemoveSink(ctx, name) })
	})
	c.Flags().BoolVar(&force, "force", false, forceHelp)
	return c
}

// notStore fails if a sink is the members' own store: it is listed and has a status like
// any other, but every member needs it as it is. done is what was to be done to it.
func notStore(sinks []grid.SinkDefinition, name, done string) error {
	if !slices.ContainsFunc(sinks, func(d grid.SinkDefinition) bool { return d.Name == name && d.Kind == "store" }) {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("%s is the members' own store: it cannot be %s", name, done),
		Hint: "every member needs it; this is for the sinks that spacegrid sink add defines",
	}
}

// alterSink alters a sink that is not the members' own store. done is what that means.
func alterSink(ctx context.Context, g *grid.Grid, name, done string, change grid.SinkAlteration) error {
	if err := notStore(g.Sinks(), name, done); err != nil {
		return err
	}
	return g.AlterSink(ctx, name, change)
}

// readConfig returns the settings that a flag names: the text itself, or a file
// after an @.
func readConfig(s string) (string, error) {
	path, file := strings.CutPrefix(s, "@")
	if !file {
		return s, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // it was only read
	b, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1))
	if err == nil && len(b) > maxConfigBytes {
		err = fmt.Errorf("%s has more than %d bytes", path, maxConfigBytes)
	}
	return string(b), err
}

func (a *app) sinkAddCommand() *cobra.Command {
	var d grid.SinkDefinition
	var config string
	c := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a sink and start delivering changes to it",
		Long: `A sink receives every committed change, from all spaces or from selected ones. Its
settings are YAML. A sink of kind postgres is a database, and only the members resolve
its connection string:

  dsn: env:SHOP_DSN          # or file:/path, resolved on the members
  mappings:                  # spaces that have their own tables
    - space: orders
      table: orders
      columns:
        - {name: id, type: text, from: $key}
        - {name: total, type: "numeric(12,2)"}
  filter:                    # selects and transforms changes
    steps:
      - drop: [internal.notes]

A sink of kind writer is a spacegrid writer process:

  address: 10.0.0.9:7390

A sink of kind kafka writes to topics of Kafka, in transactions:

  brokers: [kafka-1:9092]
  topic: shop.{space}
  format: debezium           # or cloudevents, value

A sink of kind nats publishes to a stream of NATS JetStream. It is refused unless a member
can reach the stream:

  url: nats://nats-1:4222
  stream: SHOP
  subject: shop              # changes go to shop.SPACE.PARTITION

Existing rows in a table are not deleted. The command waits up to 3 seconds for a sink
of these kinds to start, and warns about such rows and about anything that blocks the
sink.

See docs/sinks.md, docs/postgres.md, docs/kafka.md and docs/nats.md for all settings.`,
		Example: `  spacegrid sink add pg --kind postgres --required --config @pg.yaml
  spacegrid sink add orders --kind postgres --space orders --space customers --config @orders.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			d.Name = args[0]
			var err error
			if d.Config, err = readConfig(config); err != nil {
				return err
			}
			if !c.Flags().Changed("required") {
				d.Required = sinkkinds.RequiredByDefault(d.Kind, d.Config)
			}
			if err := checkSink(d.Kind, d.Config); err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if err := checkSinkLevel(g, d.Kind, d.Config); err != nil {
					return err
				}
				if err := g.AddSink(ctx, d); err != nil {
					return err
				}
				a.reportSinkStart(ctx, g, d.Name)
				return nil
			})
		},
	}
	c.Flags().StringVar(&d.Kind, "kind", "", "kind of sink; the members must support it")
	c.Flags().BoolVar(&d.Required, "required", false, "keep every change until the sink has it; on by default for kafka, nats, and mappings with existing or delete_on")
	c.Flags().StringArrayVar(&d.Spaces, "space", nil, "deliver only the changes of this space (repeatable)")
	c.Flags().StringVar(&config, "config", "", "the sink's settings, or @FILE; keep secrets in the members' environment")
	_ = c.MarkFlagRequired("kind") // fails for unknown flags only
	return c
}

// checkAltered reports what is wrong with new settings of a sink, if they are.
func checkAltered(g *grid.Grid, name string, config *string) error {
	for _, d := range g.Sinks() {
		if d.Name == name && config != nil {
			return cmp.Or(checkSink(d.Kind, *config), checkSinkLevel(g, d.Kind, *config))
		}
	}
	return nil
}

func (a *app) sinkAlterCommand() *cobra.Command {
	var required bool
	var config string
	c := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change the settings of a sink, or whether it is required",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var change grid.SinkAlteration
			if c.Flags().Changed("required") {
				change.Required = &required
			}
			if c.Flags().Changed("config") {
				text, err := readConfig(config)
				if err != nil {
					return err
				}
				change.Config = &text
			}
			if change == (grid.SinkAlteration{}) {
				return cli.Usagef("nothing to alter: say --required or --config")
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if err := checkAltered(g, args[0], change.Config); err != nil {
					return err
				}
				held := change.Config != nil && holdsTransactions(ctx, g, args[0])
				err := alterSink(ctx, g, args[0], "altered", change)
				if err == nil && held {
					a.Notef("warning: sink %s held transactions as dead letters; if its tables are sent again, they get the parts that they accept", args[0])
				}
				if err == nil && change.Config != nil {
					a.reportSinkStart(ctx, g, args[0])
				}
				return err
			})
		},
	}
	c.Flags().BoolVar(&required, "required", false, "keep every change until the sink has it")
	c.Flags().StringVar(&config, "config", "", "the sink's settings, or @FILE")
	return c
}

func (a *app) sinkListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the sinks",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(_ context.Context, g *grid.Grid) error {
				defs := g.Sinks()
				t := &cli.Table{Header: []string{"NAME", "KIND", "NEED", "SPACES", "STATE"}}
				for _, d := range defs {
					need, state, spaces := "optional", "fed", "all"
					if d.Required {
						need = "required"
					}
					if d.Paused {
						state = "paused"
					}
					if len(d.Spaces) > 0 {
						spaces = strings.Join(d.Spaces, ",")
					}
					t.Add(d.Name, d.Kind, need, spaces, state)
				}
				return a.Show(defs, t)
			})
		},
	}
}

// checkSink reports what is wrong with the settings of a sink as a mistake in the command line.
func checkSink(kind, config string) error {
	if err := sinkkinds.Check(kind, config); err != nil {
		return cli.Usagef("%v", err)
	}
	return nil
}

// checkSinkLevel refuses settings that older members of the cluster could not read.
func checkSinkLevel(g *grid.Grid, kind, config string) error {
	if err := sinkkinds.CheckLevel(engine.Router(g).State().Level, kind, config); err != nil {
		return cli.Usagef("%v", err)
	}
	return nil
}
