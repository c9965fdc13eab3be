package elastic

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// quota is the part of a processor that each member gets, so that six and their clients fit
	// on two.
	quota = 0.2
	// So many writers for each member write batches, each to one partition, for writeTime. The
	// same number for all would measure the time of a round, and not what the members can take.
	writers    = 128
	writeBatch = 32
	writeTime  = 10 * time.Second
	plotWidth  = 20 // of the first bar
)

// throughput measures writes with three members and with each one more.
func (r *run) throughput(ctx context.Context) error {
	first := 0.0
	for n := 3; n <= r.lab.Members(); n++ {
		if err := inOrder(ctx, r.join(n-1), r.settled(n)); err != nil {
			return err
		}
		rate, err := r.saturate(ctx)
		if err != nil {
			return err
		}
		first = cmp.Or(first, rate, 1)
		r.result.Figures[fmt.Sprintf("writes_per_second_%d", n)] = math.Round(rate)
		r.Told("%d members %7.0f writes/s %6.0f each  %s", n, rate, rate/float64(n), strings.Repeat("#", int(plotWidth*rate/first)))
	}
	return nil
}

// saturate returns how many writes a second the members take within their quotas.
func (r *run) saturate(ctx context.Context) (float64, error) {
	limited, stop := context.WithCancelCause(ctx)
	var done atomic.Int64
	var wg sync.WaitGroup
	for _, m := range r.running() {
		wg.Go(func() { stop(m.Throttle(limited, quota)) })
	}
	for range writers * len(r.running()) {
		wg.Go(func() {
			keys := make([]string, writeBatch)
			for limited.Err() == nil {
				tag := rand.IntN(1024)
				for i := range keys {
					keys[i] = fmt.Sprintf("{%d}%d", tag, i)
				}
				if err := r.write(ctx, scheduledValue, keys...); err != nil {
					stop(err)
				}
				done.Add(writeBatch)
			}
		})
	}
	time.Sleep(writeTime / 5)
	before := done.Load()
	time.Sleep(writeTime)
	count, err := done.Load()-before, context.Cause(limited)
	stop(nil)
	wg.Wait()
	r.result.Requests += int(count)
	return float64(count) / writeTime.Seconds(), err
}
