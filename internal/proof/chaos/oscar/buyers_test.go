//go:build proof

package oscar

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	concurrentBuyers = 32
	// releaseEvery says how many buyers there are for each one who releases the hold instead of paying.
	releaseEvery = 10
	retryPause   = 100 * time.Millisecond
)

// buyers calls the sale, and records what it has acknowledged.
type buyers struct {
	g    *grid.Grid
	item int64

	arrived, holds, soldOut, timeouts atomic.Int64
	// promised has the status that each acknowledged hold must reach, by the order's number. It is empty if the buyer
	// has seen that the hold is gone.
	promised sync.Map
}

// arrive sends n buyers, no faster than one for each interval, and waits for them. If mayRelease is false, all pay.
func (b *buyers) arrive(ctx context.Context, n int, interval time.Duration, mayRelease bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tick, slots := time.NewTicker(interval), make(chan struct{}, concurrentBuyers)
	defer tick.Stop()
	var buying sync.WaitGroup
	for i := 0; i < n && ctx.Err() == nil; i++ {
		<-tick.C
		slots <- struct{}{}
		buying.Go(func() {
			defer func() { <-slots }()
			if err := b.buy(ctx, mayRelease && i%releaseEvery == 0); err != nil {
				cancel(err)
			}
		})
	}
	buying.Wait()
	return context.Cause(ctx)
}

func (b *buyers) buy(ctx context.Context, releases bool) error {
	p, err := b.call(ctx, hold, purchase{Item: b.item, Number: fmt.Sprint("grid-", b.arrived.Add(1))})
	switch {
	case errors.Is(err, grid.ErrCheck):
		b.soldOut.Add(1)
		return nil
	case errors.Is(err, processingunit.ErrUndone): // a repeat, after an answer was lost
		b.promised.Store(p.Number, "")
		return nil
	case err != nil:
		return err
	}
	b.holds.Add(1)
	next, status := pay, paid
	if releases {
		next, status = release, cancelled
	}
	if _, err = b.call(ctx, next, p); errors.Is(err, grid.ErrNotFound) || errors.Is(err, processingunit.ErrUndone) {
		status, err = "", nil
	}
	b.promised.Store(p.Number, status)
	return err
}

// call repeats a request with its id until the outcome is known. After an error it returns the request.
func (b *buyers) call(ctx context.Context, m processingunit.Method[purchase, purchase], p purchase) (purchase, error) {
	for {
		response, err := m.CallOnce(ctx, b.g, m.Name+"-"+p.Number, p)
		if err == nil {
			return response, nil
		}
		// With several groups, the wait for a hot key counts towards the method's timeout, which has no effect.
		failure, failed := errors.AsType[*grid.HandlerError](err)
		timedOut := failed && failure.Code == "timeout"
		if timedOut {
			b.timeouts.Add(1)
		}
		transient := timedOut || errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate)
		if !transient || !backoff.Pause(ctx, retryPause) {
			return p, fmt.Errorf("%s of %s: %w", m.Name, p.Number, err)
		}
	}
}

// provider stands for a payment provider. It accepts every charge.
type provider struct {
	charges sync.Map // the order's number, by idempotency key
}

func (p *provider) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	p.charges.Store(r.FormValue("key"), r.FormValue("number"))
}
