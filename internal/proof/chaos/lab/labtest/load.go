package labtest

import (
	"context"
	"sync"
	"testing"
	"time"
)

// Load runs functions in the background until it is stopped. Steps in progress then finish.
type Load struct {
	t       testing.TB
	running context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// NewLoad returns a load that stops with the test at the latest. Create it after the clients that it
// uses, so that it stops before they are closed.
func NewLoad(t testing.TB) *Load {
	l := &Load{t: t}
	l.running, l.cancel = context.WithCancel(t.Context())
	t.Cleanup(l.Stop)
	return l
}

// Repeat calls step with 1, 2 and so on, with a pause in between. Its first error ends the loop, and
// fails the test unless that has already returned.
func (l *Load) Repeat(pause time.Duration, step func(n int) error) {
	l.Go(func() {
		for n := 1; l.running.Err() == nil; n++ {
			if err := step(n); err != nil && l.t.Context().Err() == nil {
				l.t.Error(err)
				return
			}
			time.Sleep(pause)
		}
	})
}

// Go runs a loop of the caller's, which must return when Running ends.
func (l *Load) Go(loop func()) { l.wg.Go(loop) }

// Running returns a context that ends when the load is canceled or stopped.
func (l *Load) Running() context.Context { return l.running }

// Cancel lets no further step begin. It does not wait.
func (l *Load) Cancel() { l.cancel() }

// Stop cancels the load and waits for it. It is safe to call twice.
func (l *Load) Stop() {
	l.cancel()
	l.wg.Wait()
}
