package pacer

import (
	"context"
	"time"
)

// Pacer waits until operations are due. It is used by one goroutine.
type Pacer interface {
	// Pause blocks for d, which is more than 0, and reports whether ctx is still alive.
	Pause(ctx context.Context, d time.Duration) bool
	Close()
}

// Runtime waits by the runtime's timers. With nothing else to do these are as
// much as a millisecond late, because a thread that waits for the network counts
// in milliseconds. In return they follow a synctest bubble's clock.
type Runtime struct{}

// Pause implements Pacer.
func (Runtime) Pause(ctx context.Context, d time.Duration) bool { return pause(ctx, d) }

// Close implements Pacer.
func (Runtime) Close() {}

// pause waits for d and reports whether ctx is still alive.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
