package serve

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/server/apply"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// maxApplyWait bounds how long /readyz waits for the first attempt at the apply file, from the first
// probe in a formed cluster. That attempt waits for every group, and one group without a leader must
// not keep a restarted member out of service.
const maxApplyWait = 15 * time.Second

// prepareApply makes /readyz wait for the file of --apply, so that clients find their users and
// spaces. start applies the file once, and then watches it until stop is called. A failure is logged
// and raises an alarm, but never ends the member.
func (p *Process) prepareApply(g *grid.Grid, log *slog.Logger) (start func(context.Context) (stop func())) {
	if p.applyFile == "" {
		return func(context.Context) func() { return func() {} }
	}
	w := &apply.Watcher{Path: p.applyFile, Grid: g, Log: log}
	g.Node().Monitor().Extend(func(s *overview.Sample) { s.ApplyError = w.Failure() })
	var attempted atomic.Bool
	firstProbe := sync.OnceValue(time.Now)
	engine.Host(g).Starting = func() error {
		if attempted.Load() || g.Partitions() > 0 && time.Since(firstProbe()) > maxApplyWait {
			return nil
		}
		return errors.New("the apply file has not been applied yet")
	}
	return func(ctx context.Context) func() {
		w.Apply(ctx)
		attempted.Store(true)
		ctx, cancel := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() { w.Run(ctx) })
		return func() {
			cancel()
			watching.Wait()
		}
	}
}
