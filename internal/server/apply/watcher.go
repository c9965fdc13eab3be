package apply

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// pollInterval is how often the file and its secrets are read. Comparing contents notices every
	// kind of update, including the symlink swap of a Kubernetes volume.
	pollInterval = 2 * time.Second
	// maxRetryDelay bounds the exponential backoff after a failure.
	maxRetryDelay = 30 * time.Second
	// attemptTimeout bounds one attempt. The next one continues where it stopped.
	attemptTimeout = time.Minute
)

// Watcher applies a file for a member, and never prunes. After a success it waits for the file to
// change, and does not react to changes in the grid. Members that briefly have different versions of
// the file therefore do not undo each other's changes in a loop.
type Watcher struct {
	Path string
	Grid *grid.Grid
	Log  *slog.Logger

	inputs  inputs // of the last attempt
	failure atomic.Pointer[string]
}

// Failure returns the error of the last attempt, or "". It may be called from any goroutine.
func (w *Watcher) Failure() string {
	if text := w.failure.Load(); text != nil {
		return *text
	}
	return ""
}

// Apply makes one attempt, and logs the changes. It logs a failure unless the last one was the same.
func (w *Watcher) Apply(ctx context.Context) {
	var failure string
	if err := w.attempt(ctx); err != nil {
		failure = err.Error()
	}
	switch {
	case ctx.Err() != nil:
		return
	case failure == "":
		w.Log.Info("the grid matches the apply file", "file", w.Path)
	case failure != w.Failure():
		w.Log.Error("the apply file is not in force; the member keeps serving and retries", "err", failure)
	}
	w.failure.Store(&failure)
}

func (w *Watcher) attempt(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	f := &File{path: w.Path}
	err := f.load()
	if w.inputs = f.inputs; err != nil {
		return err
	}
	if err := declareReaders(ctx, w.Grid, f); err != nil {
		return err
	}
	t := Target{Grid: w.Grid}
	if gate := engine.Gate(w.Grid); gate != nil {
		t.Administer = gate.Operator().Administer
	}
	plan, err := NewPlan(ctx, t, f, false)
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	return plan.Run(ctx, func(c Change) { w.Log.Info("applied", "change", c.String()) })
}

// Run follows the first call of Apply. Until ctx ends, it retries after a failure and applies every
// change of the file or its secrets. New contents must be the same in two polls, so that a file that
// is still being written is not applied.
func (w *Watcher) Run(ctx context.Context) {
	seen, delay, attempted := w.inputs.digest, pollInterval, time.Now()
	for backoff.Pause(ctx, pollInterval) {
		switch now := w.inputs.current(); {
		case now != seen:
			seen = now
			continue
		case now != w.inputs.digest:
			delay = pollInterval
		case w.Failure() != "" && time.Since(attempted) >= delay:
			delay = min(2*delay, maxRetryDelay)
		default:
			continue
		}
		w.Apply(ctx)
		seen, attempted = w.inputs.digest, time.Now()
	}
}
