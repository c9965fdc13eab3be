package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// nodeEnv is what all parts of a Node share: the configuration, the logger and the member's
// lifetime. The parts hold a pointer to it, because log and cfg are completed while the member
// opens. It is read-only afterwards.
type nodeEnv struct {
	cfg      NodeConfig
	log      *slog.Logger
	ctx      context.Context // canceled by Close
	shutdown func() error    // closes the member and waits for its goroutines
}

// sleep waits for a time or for one of the bells.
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

// sleepAny waits for a time or for one of three bells.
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

// newest returns the highest level that this member goes along with.
func (e *nodeEnv) newest() space.Level {
	if e.cfg.first {
		return space.LevelFirst
	}
	return space.NewestLevel
}

// version returns that of the program, as much of it as others are told.
func (e *nodeEnv) version() string { return e.cfg.Version[:min(len(e.cfg.Version), MaxVersionBytes)] }

// failStop ends this member, which would do harm if it went on: it would differ from its log, or
// let everybody into a closed grid.
func (e *nodeEnv) failStop(err error) {
	e.log.Error("this member must not go on", "err", err)
	if e.cfg.Logs.OnFatal != nil {
		e.cfg.Logs.OnFatal(err)
		return
	}
	// Close waits for the goroutine that has found it out.
	go func() { _ = e.shutdown() }()
}

// stored returns what this member's store holds.
func (e *nodeEnv) stored(ctx context.Context) (StoredGrid, error) {
	if e.cfg.Store == nil {
		return StoredGrid{}, nil
	}
	return e.cfg.Store.Stored(ctx)
}
