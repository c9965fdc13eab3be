package main

import (
	"context"
	"log/slog"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// noteMemoryOnly warns that a search has left out the entries on disk, or the rows in a database.
func (a *app) noteMemoryOnly(g *grid.Grid, space string) {
	if def, ok := engine.Router(g).State().Space(space); ok && def.Source.OnMiss {
		a.Notef("warning: only the entries in memory were searched, because space %q loads its rows on a miss: query the database for all", space)
		return
	}
	a.Notef("warning: only the entries in memory were searched, because space %q has a memory limit: --archive searches all", space)
}

// noteWarning prints the warning about a search, if there is one.
func (a *app) noteWarning(text string) {
	if text != "" {
		a.Notef("warning: %s", cli.Printable(text))
	}
}

// withSearch is WithGrid for commands that call noteMemoryOnly. It silences the handle's own
// warning, which would say the same again.
func (a *app) withSearch(ctx context.Context, search func(context.Context, *grid.Grid) error) error {
	return a.WithGrid(ctx, func(ctx context.Context, g *grid.Grid) error {
		engine.Host(g).SetLogger(slog.New(slog.DiscardHandler))
		return search(ctx, g)
	})
}
