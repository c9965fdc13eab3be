package membership

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Env is what all parts of a member share: the configuration, the logger and the member's
// lifetime. The parts hold a pointer to it, because the logger gets the member's name while it
// opens. It is read-only afterwards.
type Env struct {
	cfg Config
	Log *slog.Logger
	Ctx context.Context // ends when the member closes
}

// Sleep blocks until d has passed, a or b is ready, or the member closes.
func (e *Env) Sleep(d time.Duration, a, b <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-a:
	case <-b:
	case <-e.Ctx.Done():
	}
}

// sleepAny is sleep with three channels.
func (e *Env) sleepAny(d time.Duration, a, b, c <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-a:
	case <-b:
	case <-c:
	case <-e.Ctx.Done():
	}
}

// newest returns the highest level that this member supports.
func (e *Env) newest() space.Level {
	if e.cfg.FirstLevel {
		return space.LevelFirst
	}
	return space.NewestLevel
}

// version returns the program's version, truncated to the length that is sent to other members.
func (e *Env) version() string {
	return e.cfg.Version[:min(len(e.cfg.Version), gossip.MaxVersionBytes)]
}

// FailStop stops the member when continuing would do harm: its state would diverge from its log, or
// it would let unauthenticated clients into a secured grid.
func (e *Env) FailStop(err error) {
	e.Log.Error("this member must not go on", "err", err)
	if e.cfg.Logs.OnFatal != nil {
		e.cfg.Logs.OnFatal(err)
		return
	}
	// Close waits for the calling goroutine, so it must run on another one.
	go func() { _ = e.cfg.Node.Close() }()
}

// Stored describes the contents of this member's store. The result is zero if there is no store.
func (e *Env) Stored(ctx context.Context) (StoredGrid, error) {
	if e.cfg.Store == nil {
		return StoredGrid{}, nil
	}
	return e.cfg.Store.Stored(ctx)
}
