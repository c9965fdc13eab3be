package serve

import (
	"context"
	"log/slog"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/apply"
	"github.com/spacegrid/spacegrid/internal/overview"
)

// startApply applies the file of --apply once, and then watches it until stop is called. A failure
// is logged and raises an alarm, but never ends the member.
func (p *Process) startApply(ctx context.Context, g *grid.Grid, log *slog.Logger) (stop func()) {
	if p.applyFile == "" {
		return func() {}
	}
	w := &apply.Watcher{Path: p.applyFile, Grid: g, Log: log}
	g.Node().Monitor().Extend(func(s *overview.Sample) { s.ApplyError = w.Failure() })
	w.Apply(ctx)
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { w.Run(ctx) })
	return func() {
		cancel()
		watching.Wait()
	}
}
