package serve

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/apply"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// loadingPause is the interval at which a deployment that waits for a reader is repeated, and the apply file with it.
const loadingPause = 2 * time.Second

// callReady calls p.Ready, after the readers of the apply file have been declared, so that no unit takes their spaces for
// empty. The file is usually applied afterwards. A unit may wait for those spaces, though, so it is also applied while that takes long.
func (p *Process) callReady(ctx context.Context, g *grid.Grid, log *slog.Logger) error {
	if w := (&apply.Watcher{Path: p.applyFile, Grid: g, Log: log}); p.applyFile != "" && w.Declare(ctx) {
		var applying sync.WaitGroup
		defer applying.Wait()
		waiting, cancel := context.WithCancel(ctx)
		defer cancel()
		applying.Go(func() {
			for backoff.Pause(waiting, loadingPause) {
				if w.Apply(waiting); w.Failure() == "" {
					return
				}
			}
		})
	}
	return p.Ready(ctx, g)
}

// deployWhenLoaded repeats a deployment whose OnReady hook meets a space that is loading, if there is an apply file.
func (p *Process) deployWhenLoaded(ctx context.Context, g *grid.Grid, deploy func(context.Context, *grid.Grid) error) error {
	for {
		if err := deploy(ctx, g); p.applyFile == "" || !errors.Is(err, grid.ErrLoading) || !backoff.Pause(ctx, loadingPause) {
			return err
		}
	}
}
