//go:build proof

package transactions

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// A MULTI over two partitions does not starve beside plain writers of one of its keys, nor they beside
// it: no command fails, and each counts once.
func multiBesideWriters(t *testing.T) {
	const writers = 16
	s := newStage(t)
	if n := s.dial(t).Partitions(); space.PartitionOf([]byte("a"), n) == space.PartitionOf([]byte("b"), n) {
		t.Fatal("a and b share a partition")
	}
	ports := []*redis.Client{s.redis(t, 0), s.redis(t, 1), s.redis(t, 2)}
	var incrs, multis atomic.Int64
	var incrWait, multiWait longest
	l := newLoad(t)
	for i := range writers {
		l.repeat(0, func(ctx context.Context) error {
			defer incrWait.since(time.Now())
			if err := ports[i%len(ports)].Incr(ctx, "a").Err(); err != nil {
				return fmt.Errorf("INCR: %w", err)
			}
			incrs.Add(1)
			return nil
		})
	}
	for _, port := range ports {
		l.repeat(0, func(ctx context.Context) error {
			defer multiWait.since(time.Now())
			_, err := port.TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Incr(ctx, "a")
				p.Incr(ctx, "b")
				return nil
			})
			if err != nil {
				return fmt.Errorf("MULTI: %w", err)
			}
			multis.Add(1)
			return nil
		})
	}
	resizing := s.resize(t)
	// The full time is longer than a member tries a MULTI before it replies TRYAGAIN.
	time.Sleep(sized(15 * time.Second))
	labtest.AwaitResized(resizing)
	l.Stop()
	a, b := value(ports[0].Get(t.Context(), "a").Int64())(t), value(ports[0].Get(t.Context(), "b").Int64())(t)
	if a != incrs.Load()+multis.Load() || b != multis.Load() {
		t.Errorf("a is %d and b is %d, after %d INCR and %d MULTI", a, b, incrs.Load(), multis.Load())
	}
	figure(t, "multi_execs", multis.Load())
	figure(t, "multi_longest_ms", multiWait.milliseconds())
	figure(t, "multi_incrs", incrs.Load())
	figure(t, "multi_incr_longest_ms", incrWait.milliseconds())
}
