package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// nodeEnv is what all parts of a Node share: the configuration, the logger and the member's
// lifetime. The parts hold a pointer to it, because log and cfg are completed while the member
// opens. It is read-only afterwards.
type nodeEnv struct {
	cfg      NodeConfig
	sizes    budget.Sizes
	log      *slog.Logger
	ctx      context.Context // canceled by Close
	shutdown func() error    // closes the member and waits for its goroutines
}

// sleep blocks until d has passed, a or b is ready, or the member closes.
func (e *nodeEnv) sleep(d time.Duration, a, b <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-a:
	case <-b:
	case <-e.ctx.Done():
	}
}

// sleepAny is sleep with three channels.
func (e *nodeEnv) sleepAny(d time.Duration, a, b, c <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-a:
	case <-b:
	case <-c:
	case <-e.ctx.Done():
	}
}

// newest returns the highest level that this member supports.
func (e *nodeEnv) newest() space.Level {
	if e.cfg.first {
		return space.LevelFirst
	}
	return space.NewestLevel
}

// version returns the program's version, truncated to the length that is sent to other members.
func (e *nodeEnv) version() string { return e.cfg.Version[:min(len(e.cfg.Version), MaxVersionBytes)] }

// failStop stops the member when continuing would do harm: its state would diverge from its log, or
// it would let unauthenticated clients into a secured grid.
func (e *nodeEnv) failStop(err error) {
	e.log.Error("this member must not go on", "err", err)
	if e.cfg.Logs.OnFatal != nil {
		e.cfg.Logs.OnFatal(err)
		return
	}
	// Close waits for the calling goroutine, so it must run on another one.
	go func() { _ = e.shutdown() }()
}

// stored describes the contents of this member's store. The result is zero if there is no store.
func (e *nodeEnv) stored(ctx context.Context) (StoredGrid, error) {
	if e.cfg.Store == nil {
		return StoredGrid{}, nil
	}
	return e.cfg.Store.Stored(ctx)
}
