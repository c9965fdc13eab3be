// Package backoff paces what is tried again: pauses double from [Min] to [Max], with jitter.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// The first pause and the longest.
const (
	Min = 2 * time.Millisecond
	Max = 100 * time.Millisecond
)

// Jittered returns about d, so that those who failed together do not come back
// together.
func Jittered(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// Pause waits for about d; false if ctx ended first.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(Jittered(d))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Next returns the pause that follows one of d.
func Next(d time.Duration) time.Duration { return min(2*d, Max) }

// Reason returns the error to report after an attempt that returned err. If ctx ended during the
// attempt, err says only that, so the error of the attempt before it is kept. It is for requests
// that change nothing: the error of a write also says whether it took effect.
func Reason(ctx context.Context, previous, err error) error {
	if err == nil || previous == nil {
		return err
	}
	// A dial that has the same deadline can fail just before ctx reports it.
	if deadline, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(deadline) {
		return previous
	}
	return err
}
