package admission

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// members is a model of a grid without admission control. It commits one call at a time, in FIFO order, also for
// callers that have left.
type members struct {
	cost, delay time.Duration // delay is latency that occupies nothing

	mu    sync.Mutex
	free  time.Time // when the calls so far are committed
	led   time.Time // from when there is a leader
	calls int64
}

func (m *members) commit(ctx context.Context) error {
	m.mu.Lock()
	led := m.led
	m.mu.Unlock()
	if err := waitUntil(ctx, led); err != nil {
		return err
	}
	m.mu.Lock()
	m.free, m.calls = time.Now().Add(max(0, time.Until(m.free))+m.cost), m.calls+1
	done := m.free.Add(m.delay)
	m.mu.Unlock()
	return waitUntil(ctx, done)
}

// failOver accepts no calls for some time.
func (m *members) failOver(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.led = time.Now().Add(d)
}

func waitUntil(ctx context.Context, at time.Time) error {
	if time.Until(at) <= 0 {
		return nil
	}
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// outcomes counts what some callers have seen.
type outcomes struct {
	inTime, refused, timedOut atomic.Int64
	slowest                   atomic.Int64 // of those in time, in nanoseconds
}

// call makes a call through a shield. Its caller leaves after patience without having said so, as a browser does.
func (o *outcomes) call(ctx context.Context, s *Shield, m *members, patience time.Duration) {
	began := time.Now()
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	defer time.AfterFunc(patience, leave).Stop()
	permit, err := s.Enter(ctx)
	if err == nil {
		err = m.commit(ctx)
		permit.Release(ctx, err)
	}
	switch {
	case err == nil:
		o.inTime.Add(1)
		o.slowest.Store(max(o.slowest.Load(), int64(time.Since(began))))
	case ctx.Err() != nil:
		o.timedOut.Add(1)
	default:
		o.refused.Add(1)
		time.Sleep(time.Millisecond) // or a closed loop would call again in the same instant
	}
}

func (o *outcomes) check(t *testing.T, name string, leastInTime, mostRefused, mostTimedOut int64) {
	t.Helper()
	inTime, refused, timedOut := o.inTime.Load(), o.refused.Load(), o.timedOut.Load()
	t.Logf("%s: %d in time, %d refused, %d timed out", name, inTime, refused, timedOut)
	if inTime < leastInTime || refused > mostRefused || timedOut > mostTimedOut {
		t.Errorf("%s: want at least %d in time, at most %d refused and %d timed out", name, leastInTime, mostRefused, mostTimedOut)
	}
}

// Under an open loop, workers keep the members at their capacity, and refuse the excess without troubling them. That
// holds for one worker and for several, and for visitors who never give up.
func TestShieldUnderASurge(t *testing.T) {
	for _, x := range []struct {
		name     string
		factor   time.Duration
		workers  int
		patience time.Duration
	}{{"3 times", 3, 1, deadline}, {"10 times", 10, 1, deadline}, {"10 times, 4 workers", 10, 4, deadline}, {"patient visitors", 10, 1, forever}} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const cost, lasting = 2 * time.Millisecond, 4 * time.Second
				const capacity = int64(lasting / cost)
				m, shields := &members{cost: cost}, make([]*Shield, x.workers)
				for i := range shields {
					shields[i] = NewShield()
				}
				var visitors outcomes
				var n atomic.Int64
				openLoop(cost/x.factor, lasting, func() {
					visitors.call(WithShedding(t.Context(), 0), shields[int(n.Add(1))%x.workers], m, x.patience)
				})
				visitors.check(t, "visitors", capacity*9/10, n.Load(), n.Load()/20)
				if slowest := time.Duration(visitors.slowest.Load()); m.calls > capacity*11/10 || slowest > 2*deadline {
					t.Errorf("the members got %d calls, and the slowest took %v", m.calls, slowest)
				}
			})
		})
	}
}

// Closed loops of every origin are only slowed, also while they start slowly and over a failover.
func TestShieldOnlySlowsClosedLoops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := &members{cost: time.Millisecond}, NewShield()
		var callers outcomes
		var all sync.WaitGroup
		time.AfterFunc(3*time.Second, func() { m.failOver(2 * time.Second) })
		for i := range 1000 {
			all.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				closedLoop(1, 6*time.Second, func() { callers.call(WithShedding(t.Context(), 0), s, m, MaxWait) })
			})
		}
		all.Go(func() { closedLoop(200, 6*time.Second, func() { callers.call(t.Context(), s, m, MaxWait) }) })
		all.Go(func() {
			closedLoop(50, 6*time.Second, func() { callers.call(WithPatience(t.Context()), s, m, MaxWait) })
		})
		all.Wait()
		callers.check(t, "closed loops", 5000, 0, 0)
	})
}

// Beside a surge and over a failover, admitted visitors, jobs and a program's closed loop are never refused. The admitted
// ones go first, and a second after the failover the members are at their capacity again.
func TestShieldBesideASurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, lasting, election = 2 * time.Millisecond, 7 * time.Second, 2 * time.Second
		m, s := &members{cost: cost}, NewShield()
		var visitors, early, admitted, others outcomes
		var all sync.WaitGroup
		all.Go(func() {
			openLoop(cost/5, lasting, func() { visitors.call(WithShedding(t.Context(), 0), s, m, deadline) })
		})
		time.Sleep(time.Second)
		all.Go(func() { closedLoop(100, 6*time.Second, func() { others.call(t.Context(), s, m, MaxWait) }) })
		all.Go(func() {
			closedLoop(100, 6*time.Second, func() { others.call(WithPatience(t.Context()), s, m, MaxWait) })
		})
		openLoop(2*cost, time.Second, func() { early.call(WithoutShedding(t.Context()), s, m, deadline/2) })
		early.check(t, "admitted before the failover", int64(time.Second/cost/2), 0, 0)

		all.Go(func() {
			openLoop(4*cost, 4*time.Second, func() { admitted.call(WithoutShedding(t.Context()), s, m, MaxWait) })
		})
		m.failOver(election)
		time.Sleep(election + time.Second)
		served := func() int64 { return visitors.inTime.Load() + admitted.inTime.Load() + others.inTime.Load() }
		before := served()
		if time.Sleep(time.Second); served()-before < int64(time.Second/cost)*9/10 {
			t.Errorf("%d were served in the second second after the failover", served()-before)
		}
		all.Wait()
		admitted.check(t, "admitted", int64(time.Second/cost), 0, 0)
		others.check(t, "jobs and the program", 400, 0, 0)
	})
}

// Calls that are slow without saturating anything get the concurrency that they need, also after a failover in which
// their callers have given up.
func TestShieldLetsSlowCallsThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := &members{delay: 300 * time.Millisecond}, NewShield()
		measure := func(name string, lasting time.Duration, least, mostFailed int64) {
			var visitors outcomes
			openLoop(2*time.Millisecond, lasting, func() { visitors.call(WithShedding(t.Context(), 0), s, m, time.Second) })
			visitors.check(t, name, least, mostFailed, mostFailed)
		}
		measure("at first", 2*time.Second, 1000, 0)
		m.failOver(2 * time.Second)
		measure("over the failover", 4*time.Second, 500, 1500)
		measure("afterwards", 2*time.Second, 1000, 0)
	})
}

// Only the first call of a request can be refused, and the parts of an admitted call need no slot.
func TestShieldDoesNotRefuseHalfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost = 2 * time.Millisecond
		m, s := &members{cost: cost}, NewShield()
		var first, second outcomes
		openLoop(cost/5, 3*time.Second, func() {
			ctx := WithShedding(t.Context(), 0)
			var own outcomes
			if own.call(ctx, s, m, deadline); own.inTime.Load() == 0 {
				first.refused.Add(1)
				return
			}
			second.call(ctx, s, m, MaxWait)
			if permit, err := s.Enter(WithinPermit(ctx)); err != nil || permit.shield != nil {
				t.Errorf("a part got %+v, %v", permit, err)
			}
		})
		if second.check(t, "second calls", 600, 0, 0); first.refused.Load() < 5000 {
			t.Errorf("%d first calls were refused", first.refused.Load())
		}
	})
}

// A call stops waiting before its deadline, and slots that are never released stop counting.
func TestShieldDeadlinesAndLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShield()
		for range firstShieldLimit {
			_, _ = s.Enter(WithShedding(t.Context(), 0))
		}
		ctx, cancel := context.WithTimeout(WithShedding(t.Context(), 0), 200*time.Millisecond)
		defer cancel()
		if _, err := s.Enter(ctx); !errors.Is(err, ErrRefused) || ctx.Err() != nil {
			t.Errorf("with all slots taken: %v, and the context: %v", err, ctx.Err())
		}
		began := time.Now()
		if _, err := s.Enter(WithShedding(t.Context(), 0)); err != nil || time.Since(began) > 2*slotLease {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
