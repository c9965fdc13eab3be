package datapump_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// swappedSink is an address behind which one sink can be exchanged for another.
type swappedSink struct {
	atomic.Pointer[sinktest.Memory]
	fenced func() // is called after every fence, if it is not nil
}

func (s *swappedSink) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	if s.fenced != nil {
		defer s.fenced()
	}
	return s.Load().Fence(ctx, f)
}

func (s *swappedSink) Apply(ctx context.Context, b *datapump.Batch) error {
	return s.Load().Apply(ctx, b)
}

func (s *swappedSink) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	return s.Load().BeginResync(ctx, to)
}

func sourceWithEntry(history byte) *sinktest.Source {
	src := sinktest.NewSource(1, space.History{history})
	src.Define(1)
	src.Put(1, "key", string(history))
	return src
}

// After Refence, a flush does not trust what the sink said before.
func TestFlushAfterRefence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, src := &swappedSink{}, sourceWithEntry('a')
		sink.Store(sinktest.NewMemory())
		p := open(t, datapump.Config{Sink: sink})
		add(t, p, src)
		flush(t, p)
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		sink.Store(sinktest.NewMemory())
		p.Refence()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := p.Flush(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the flush of an empty sink ends with %v", err)
		}
		p.Resume()
		flush(t, p)
		holds(t, sink.Load(), src)
	})
}

// A snapshot that was due for one sink does not replace what another grid wrote into the
// sink that answers by the time it begins.
func TestPendingResyncIsFencedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, theirs := sinktest.NewMemory(), sourceWithEntry('b')
		filler := open(t, datapump.Config{Sink: other})
		add(t, filler, theirs)
		flush(t, filler)

		sink, src := &swappedSink{}, sourceWithEntry('a')
		src.Trim(src.Last())
		sink.Store(sinktest.NewMemory())
		p := open(t, datapump.Config{Sink: sink})
		sink.fenced = func() {
			if sink.Swap(other) != other {
				p.Refence()
			}
		}
		add(t, p, src)
		synctest.Wait()
		holds(t, other, theirs)
		if state := p.Status().Partitions[0].State; state != datapump.Stopped {
			t.Errorf("the partition is %v", state)
		}
	})
}
