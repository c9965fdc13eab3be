package serve

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// noDatabase is the value of --database that makes the tables of units ordinary spaces.
const noDatabase = "none"

// checkDatabase refuses a --database that leads to no connection string. It does not repeat the value, which may be one.
func (f *Flags) checkDatabase() error {
	if f.database == "" || f.database == noDatabase {
		return nil
	}
	if !strings.HasPrefix(f.database, "env:") && !strings.HasPrefix(f.database, "file:") {
		return usagef("--database says where the connection string is, since the grid stores this setting: env:NAME or file:PATH; or none")
	}
	if _, err := sinkkinds.LoadDSN(f.database); err != nil {
		return usagef("--database: %w", err)
	}
	return nil
}

// keepTables connects the tables of units with the member's database, until stop is called.
func (p *Process) keepTables(ctx context.Context, g *grid.Grid, log *slog.Logger) (stop func()) {
	engine.Host(g).Database.None = p.database == noDatabase
	if p.database == "" || p.database == noDatabase || g.Node() == nil {
		return func() {}
	}
	keeper := unittables.NewKeeper(g, unittables.Config{Database: sinkkinds.Database(p.database), Kind: sinkkinds.Postgres, From: p.database, Logger: log})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { keeper.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
