package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// From its first moment, few callers of a surge time out, and none after that. The served ones meet no standing queue.
func TestFewCallersOfASurgeTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, lasting = 2 * time.Millisecond, shedTime + 3*time.Second
		s, began := newServer(cost, true), time.Now()
		var first, later, firstServed, served, latency atomic.Int64
		openLoop(cost/3, lasting, func() {
			atFirst := time.Since(began) < time.Second
			took, err := s.call(t.Context(), Request{Class: Write}, deadline)
			switch {
			case took > deadline && atFirst:
				first.Add(1)
			case took > deadline:
				later.Add(1)
			case err == nil && atFirst:
				firstServed.Add(1)
			case err == nil:
				served.Add(1)
				latency.Add(int64(took))
			}
		})
		mean := time.Duration(latency.Load() / served.Load())
		t.Logf("in the first second, %d were served and %d timed out; later %d timed out, and the mean was %v", firstServed.Load(), first.Load(), later.Load(), mean)
		if firstServed.Load() < int64(time.Second/cost)*9/10 || first.Load() > 150 || later.Load() > 0 || mean > targetLatency+2*shedWait {
			t.Fail()
		}
	})
}

// overSocket is call over a connection, which was last answered at *stamp.
func (s *server) overSocket(ctx context.Context, stamp *Stamp, patience time.Duration) (time.Duration, error) {
	s.gate.PaceRead(*stamp, func() time.Time { return time.Time{} })
	defer func() { *stamp = s.gate.Stamp() }()
	return s.call(ctx, Request{Class: Write}, patience)
}

// A surge over sockets is refused before its first caller times out.
func TestSurgeOverSocketsIsRefusedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, lasting = time.Millisecond, 2 * time.Second
		s := newServer(cost, true)
		var late atomic.Int64
		openLoop(cost/3, lasting, func() {
			if took, _ := s.overSocket(t.Context(), new(Stamp), deadline); took > deadline {
				late.Add(1)
			}
		})
		if late.Load() > 0 || s.inTime.Load() < int64(lasting/cost)*95/100 {
			t.Errorf("%d timed out, and %d were served in time", late.Load(), s.inTime.Load())
		}
	})
}

// The callers of a closed loop that starts slowly are overtaken only briefly, and never refused.
func TestClosedLoopThatStartsSlowly(t *testing.T) {
	for _, x := range []struct {
		callers            int
		interval, patience time.Duration
	}{{200, 10 * time.Millisecond, deadline}, {2000, 500 * time.Microsecond, 3 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(time.Millisecond, true)
			var all sync.WaitGroup
			for range x.callers {
				all.Go(func() {
					var stamp Stamp
					closedLoop(1, 3*time.Second, func() {
						if _, err := s.overSocket(t.Context(), &stamp, x.patience); err != nil {
							time.Sleep(forever) // or it would fail again in the same instant
						}
					})
				})
				time.Sleep(x.interval)
			}
			if all.Wait(); s.refused.Load() > 0 || s.inTime.Load() < s.served.Load() {
				t.Errorf("%+v: %d were refused, and %d of %d in time", x, s.refused.Load(), s.inTime.Load(), s.served.Load())
			}
		})
	}
}

// While callers give up, the limit does not collapse if requests are slow however few run.
func TestLimitKeepsItsFloorWhileRefusalsSlowAllRequests(t *testing.T) {
	const latency = targetLatency * 3 / 2
	l := limiter{limit: 100}
	for range 200 {
		completed := time.Duration(l.limit * int64(fullRequest) * int64(sampleInterval) / int64(latency))
		l.add(sample{took: sampleInterval, running: l.limit, completed: completed, waiting: true, givingUp: true, schedulerDelay: longDelay})
	}
	if l.limit != minLimit {
		t.Errorf("the limit is %d", l.limit)
	}
}

// A burst over sockets, of requests that are slow without saturating anything, is admitted within a few samples.
func TestBurstOfSlowRequestsOverSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := NewGate(), time.Now()
		closedLoop(1024, time.Millisecond, func() {
			open := func() time.Time { return time.Time{} }
			g.PaceRead(0, open)
			ticket, err := g.Enter(t.Context(), &Request{GaveUp: open})
			if err != nil || time.Since(began) > 12*sampleInterval {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			time.Sleep(300 * time.Millisecond)
			ticket.Release()
		})
	})
}

// A client's small requests do not wait in the queue behind its large ones.
func TestSmallRequestsBesideLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(5*time.Millisecond, true)
		var all sync.WaitGroup
		all.Go(func() {
			closedLoop(200, 4*time.Second, func() { _, _ = s.call(t.Context(), Request{Class: Write, Bytes: 1 << 20}, forever) })
		})
		time.Sleep(2 * time.Second)
		var report sync.Once
		openLoop(50*time.Millisecond, 2*time.Second, func() {
			if took, err := s.call(t.Context(), Request{Class: Write, Bytes: 100}, forever); err != nil || took > 2*targetLatency {
				report.Do(func() { t.Errorf("a small request took %v: %v", took, err) })
			}
		})
		all.Wait()
	})
}
