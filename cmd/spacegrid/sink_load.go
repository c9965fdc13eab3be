package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/transfer"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

func (a *app) sinkLoadCommand() *cobra.Command {
	var config string
	var replace bool
	c := &cobra.Command{
		Use:   "load NAME [SPACE...]",
		Short: "Load the contents of a sink's database into a running grid",
		Long: `Load all spaces, or the named ones, from a database into a running grid. Use this to
recover entries after a grid has been lost with all its members. NAME and --config are
those of the postgres sink that wrote the database. The command connects from this
machine and only reads, so a standby is enough.

Spaces without a mapping are stored in full. Spaces with their own tables are stored in
full if their mapping has whole: true. Data that a filter changed or dropped cannot be
recovered. Changes that the database rejected can: for an entry with dead letters, the
latest state is loaded.

If the sink was incomplete, the command loads what is there, reports what is missing,
and exits with status 1.

Load before you define the sink in the new grid. The sink then reports that it holds
another grid's data, and spacegrid pump resync NAME hands it over to the new grid. A
resync replaces everything in the sink, so first load all that you still need.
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
	return transfer.LoadPostgres(ctx, a.App, w, transfer.LoadOptions{Spaces: names, Replace: replace})
}
