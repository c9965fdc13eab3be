package main

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sinkkinds"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

func (a *app) sinkLoadCommand() *cobra.Command {
	var config string
	var replace bool
	c := &cobra.Command{
		Use:   "load NAME [SPACE...]",
		Short: "Write what the database of a sink holds into a running grid",
		Long: `Write what a database holds into a grid that runs: all spaces, or those that are named.
NAME and --config are those of the sink of kind postgres that kept it there; the database
is reached from here, and nothing in it is changed, so that a standby will do. This is how
entries come back when a grid is gone with all its members.

Spaces without a mapping are there whole; those with tables of their own are if their
mapping has whole: true. What a filter has changed or left out does not come back. What the
database had refused does: of an entry that waits as a dead letter the last state is loaded.

If the sink had not got everything, the command loads what is there, says what is missing,
and ends with the status 1.

Load before the sink is defined in the new grid. Afterwards it says that it holds what
another grid wrote, and spacegrid pump resync NAME has the new one go on from there. That
replaces all that the sink holds, so load first whatever is still needed of it.
` + loadRules,
		Example: `  spacegrid sink load pg --config @pg.yaml`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			text, err := readConfig(config)
			if err != nil {
				return err
			}
			if err := checkSink(sinkkinds.Postgres, text); err != nil {
				return err
			}
			return a.loadPostgres(c.Context(), args[0], text, args[1:], replace)
		},
	}
	c.Flags().StringVar(&config, "config", "", "settings of the sink, or @FILE")
	registerReplace(c, &replace)
	_ = c.MarkFlagRequired("config") // fails for unknown flags only
	return c
}

func (a *app) loadPostgres(ctx context.Context, name, config string, names []string, replace bool) (err error) {
	cfg, err := sinkkinds.PostgresConfig(config)
	if err != nil {
		return err
	}
	cfg.Name, cfg.ReadOnly = name, true
	w, err := postgres.Open(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	return a.load(ctx, postgresOrigin{w, names}, names, replace)
}

// postgresOrigin is the database of a sink as an origin.
type postgresOrigin struct {
	w      *postgres.Writer
	wanted []string // spaces; empty: all
}

func (o postgresOrigin) survey(ctx context.Context) (*holding, error) {
	h := holding{absent: "the sink had not been given them: what they held has to come from elsewhere"}
	var err error
	if h.grid, err = o.w.Partitions(ctx); err != nil {
		return nil, err
	}
	if h.letters, err = readLetters(ctx, o.w); err != nil {
		return nil, err
	}
	positions, err := o.w.Positions(ctx)
	if err != nil {
		return nil, err
	}
	for _, at := range positions {
		defs, err := o.w.Definitions(ctx, at.Partition)
		if err != nil {
			return nil, err
		}
		if err := h.add(heldPart{id: at.Partition, clock: at.Clock, spaces: defs, torn: at.Torn}); err != nil {
			return nil, err
		}
	}
	return &h, o.checkWhole(ctx, &h)
}

// checkWhole refuses spaces that cannot be read back, before anything is written.
func (o postgresOrigin) checkWhole(ctx context.Context, h *holding) error {
	for i := range h.parts {
		for _, def := range h.parts[i].spaces {
			if len(o.wanted) > 0 && !slices.Contains(o.wanted, def.Name) {
				continue
			}
			if err := o.w.CheckWhole(ctx, def.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o postgresOrigin) entries(ctx context.Context, p space.PartitionID, def *space.Definition, fn func(*space.Entry) error) error {
	return o.w.Entries(ctx, p, def, func(e *space.Entry, _ space.Time) error { return fn(e) })
}
