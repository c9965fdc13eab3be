package shop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
)

// The loads, in calls a second. Three instances carry 240, and twenty 1,600.
const (
	quietRate = 24
	peakRate  = 50 * quietRate
)

// The peak can saturate two slow cores, and then no number of instances carries it. The light loads are half as
// high. With lightPartner each call takes twice as long, so they need the same instances.
const (
	lightQuietRate = quietRate / 2
	lightPeakRate  = peakRate / 2
	lightPartner   = "--delay=50ms"
)

const (
	// callTimeout outlasts the queue that builds up before new instances are ready. A call may wait there
	// for half of it.
	callTimeout = 30 * time.Second
	// buyEvery is the number of visits for each purchase.
	buyEvery = 10
)

// call is a visit that has ended.
type call struct {
	webshop.Visit
	page       webshop.Page
	err        error
	due, ended time.Time
}

// unclear reports whether a call has failed in a way that leaves its effects open. A service is no
// transaction, so that includes its own errors.
func (c *call) unclear() bool { return c.err != nil && !errors.Is(c.err, grid.ErrUnavailable) }

// visitFunc makes one call, and never retries it.
type visitFunc func(context.Context, webshop.Visit) (webshop.Page, error)

func (r *rig) visit(ctx context.Context, v webshop.Visit) (webshop.Page, error) {
	return webshop.Browse.Call(ctx, r.visitors, v)
}

// load is an open load: calls are due on a schedule, whatever the answers. Latency counts from when a
// call was due, so a stall is not hidden by calls that were never made.
type load struct {
	rate    atomic.Int64 // calls a second, above 0
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	calls []call // in the order in which they ended
}

// startLoad starts calls at a rate. Those in progress end with ctx. Call stop afterwards.
func startLoad(ctx context.Context, items, rate, buyEvery int, visit visitFunc) *load {
	scheduling, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel}
	l.setRate(rate)
	l.running.Go(func() {
		for n, due := 0, time.Now(); cli.Sleep(scheduling, time.Until(due)) && scheduling.Err() == nil; n++ {
			c := call{Visit: webshop.Visit{Item: rand.IntN(items)}, due: due}
			if n%buyEvery == 0 {
				c.Buyer = fmt.Sprint("buyer-", n)
			}
			l.running.Go(func() { l.call(ctx, c, visit) })
			due = due.Add(time.Second / time.Duration(l.rate.Load()))
		}
	})
	return l
}

// call makes one call, and records its outcome.
func (l *load) call(ctx context.Context, c call, visit visitFunc) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c.page, c.err = visit(ctx, c.Visit)
	l.mu.Lock()
	defer l.mu.Unlock()
	c.ended = time.Now()
	l.calls = append(l.calls, c)
}

// setRate changes the rate, and returns the time of the change.
func (l *load) setRate(rate int) time.Time {
	l.rate.Store(int64(rate))
	return time.Now()
}

// ended returns the calls that have ended. The caller must not modify them.
func (l *load) ended() []call {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls
}

// stop makes no more calls, waits for those in progress, and returns all.
func (l *load) stop() []call {
	l.cancel()
	l.running.Wait()
	return l.ended()
}

// p99 returns the 99th percentile of the calls' latency, or 0 if there are none. A failed call counts as
// callTimeout.
func p99(calls []call) time.Duration {
	if len(calls) == 0 {
		return 0
	}
	took := make([]time.Duration, len(calls))
	for i, c := range calls {
		if took[i] = c.ended.Sub(c.due); c.err != nil {
			took[i] = callTimeout
		}
	}
	slices.Sort(took)
	return took[(len(took)*99-1)/100]
}
