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

// server is a model of a member: a gate before a resource that serves one request at a time, in FIFO order.
type server struct {
	gate     *Gate
	resource chan struct{}
	cost     time.Duration
	// reports says that the resource's queue is reported as that of the log.
	reports bool

	served, inTime, refused atomic.Int64
}

func newServer(cost time.Duration, reports bool) *server {
	return &server{gate: NewGate(), resource: make(chan struct{}, 1), cost: cost, reports: reports}
}

// call sends a request whose caller leaves after patience without having said so. It returns the latency.
func (s *server) call(ctx context.Context, r Request, patience time.Duration) (time.Duration, error) {
	began := time.Now()
	r.GaveUp = func() (at time.Time) {
		if time.Since(began) > patience {
			at = began.Add(patience)
		}
		return at
	}
	ticket, ok := s.gate.TryEnter(r.Commands)
	if !ok {
		var err error
		if ticket, err = s.gate.Enter(ctx, &r); err != nil {
			s.refused.Add(1)
			return time.Since(began), err
		}
	}
	queued := time.Now()
	if r.Class != Read { // reads need no resource
		s.resource <- struct{}{}
		if s.reports {
			s.gate.ReportLogDelay(time.Since(queued))
		}
		time.Sleep(s.cost)
		<-s.resource
	}
	ticket.Release()
	s.served.Add(1)
	if at := r.GaveUp(); at.IsZero() {
		s.inTime.Add(1)
	} else {
		s.gate.GaveUp(at)
	}
	return time.Since(began), nil
}

// openLoop starts a call every interval for some time, and waits for them all.
func openLoop(interval, lasting time.Duration, call func()) {
	var calls sync.WaitGroup
	for range lasting / interval {
		calls.Go(call)
		time.Sleep(interval)
	}
	calls.Wait()
}

// closedLoop runs callers that call again at once, for some time.
func closedLoop(callers int, lasting time.Duration, call func()) {
	var calls sync.WaitGroup
	end := time.Now().Add(lasting)
	for range callers {
		calls.Go(func() {
			for time.Now().Before(end) {
				call()
			}
		})
	}
	calls.Wait()
}

const (
	deadline = 500 * time.Millisecond
	forever  = time.Hour
)

// Under an open loop above capacity, most of the capacity is still answered in time, and the gate is as before two
// seconds later. That holds whether or not the saturated resource is one that the gate measures.
func TestGoodputUnderASurge(t *testing.T) {
	for _, x := range []struct {
		name     string
		factor   time.Duration
		reports  bool
		least    float64
		resource Resource
	}{
		{"3 times, log", 3, true, 0.9, Log},
		{"10 times, log", 10, true, 0.9, Log},
		{"3 times, hot key", 3, false, 0.75, Latency},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const cost, lasting = 2 * time.Millisecond, 10 * time.Second
				s := newServer(cost, x.reports)
				openLoop(cost/x.factor, lasting, func() { _, _ = s.call(t.Context(), Request{Client: "buyers", Class: Write}, deadline) })
				if share := float64(s.inTime.Load()) / float64(lasting/cost); share < x.least {
					t.Errorf("goodput is %.2f of the capacity, want %.2f", share, x.least)
				}
				status := s.gate.Status()
				if !status.Overloaded || status.Resource != x.resource || status.Busiest != "buyers" || int64(status.Refused+status.Expired) != s.refused.Load() {
					t.Errorf("after %d refusals: %+v", s.refused.Load(), status)
				}
				time.Sleep(2 * time.Second)
				if status := s.gate.Status(); status.Limit != 0 || status.Running != 0 || status.Waiting != 0 || len(s.gate.mu.queue.flows) != 0 {
					t.Errorf("two seconds later: %+v", status)
				}
			})
		})
	}
}

// Long work in time slices is limited like any other, although it leaves processors idle. Without a limit all of it
// would end together, and too late.
func TestSurgeOfLongWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps, lasting = 50, 20 * time.Second
		g := NewGate()
		g.long = NewLongWork(1, sliceLease)
		var inTime atomic.Int64
		openLoop(steps*time.Millisecond/5, lasting, func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			ticket, err := g.Enter(ctx, &Request{})
			defer ticket.Release()
			var slice Slice
			defer slice.End()
			for i := 0; i < steps && err == nil; i++ {
				if err = g.long.Begin(ctx, &slice); err != nil {
					g.GaveUp(time.Now())
				}
				time.Sleep(time.Millisecond)
			}
			if err == nil {
				inTime.Add(1)
			}
		})
		if status := g.Status(); inTime.Load() < int64(lasting/time.Millisecond/steps)*8/10 || status.Resource != CPU {
			t.Errorf("%d in time: %+v", inTime.Load(), status)
		}
	})
}

// A closed loop is only slowed, also if one of its clients is killed with all its waiting requests.
func TestClosedLoopIsNeverRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Millisecond, true)
		doomed, kill := context.WithTimeout(t.Context(), forever)
		time.AfterFunc(3*time.Second, kill)
		var others sync.WaitGroup
		for range 100 {
			others.Go(func() {
				for doomed.Err() == nil {
					_, _ = s.call(doomed, Request{Class: Write}, forever)
				}
			})
		}
		closedLoop(1024, 6*time.Second, func() {
			if _, err := s.call(t.Context(), Request{Class: Write}, forever); err != nil {
				t.Error(err)
				time.Sleep(forever) // or it would fail again in the same instant
			}
		})
		others.Wait()
		if status := s.gate.Status(); status.Waits == 0 || status.Overloaded || s.served.Load() < 6000 {
			t.Errorf("served %d: %+v", s.served.Load(), status)
		}
	})
}

// Requests that are slow without saturating anything never wait.
func TestLatencyAloneSetsNoLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		closedLoop(1024, 3*time.Second, func() {
			ticket, err := g.Enter(t.Context(), &Request{})
			if err != nil {
				t.Error(err)
			}
			time.Sleep(300 * time.Millisecond)
			ticket.Release()
		})
		if status := g.Status(); status.Waits != 0 || status.Limit != 0 {
			t.Errorf("%+v", status)
		}
	})
}

// Beside a surge, another client, a bulk load and the surging client's own reads are served, and never refused.
func TestOthersAreServedBesideASurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost = 2 * time.Millisecond
		s := newServer(cost, true)
		var all sync.WaitGroup
		all.Go(func() {
			openLoop(cost/5, 6*time.Second, func() { _, _ = s.call(t.Context(), Request{Client: "greedy", Class: Write}, deadline) })
		})
		time.Sleep(2 * time.Second)
		check := func(r Request, most time.Duration) func() {
			var report sync.Once
			return func() {
				if took, err := s.call(t.Context(), r, forever); err != nil || took > most {
					report.Do(func() { t.Errorf("%+v took %v: %v", r, took, err) })
				}
			}
		}
		all.Go(func() {
			openLoop(20*time.Millisecond, 3*time.Second, check(Request{Client: "polite", Class: Write}, deadline/2))
		})
		all.Go(func() {
			openLoop(time.Millisecond, 3*time.Second, check(Request{Client: "greedy", Class: Read}, 10*time.Millisecond))
		})
		all.Go(func() {
			closedLoop(200, 3*time.Second, check(Request{Client: "greedy", Class: Write, Patient: true}, 3*time.Second))
		})
		all.Wait()
	})
}

// Two clients with a standing queue get equal shares, however many callers each has.
func TestEqualShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Millisecond, true)
		var all sync.WaitGroup
		var served [2]atomic.Int64
		for i, callers := range []int{300, 900} {
			all.Go(func() {
				closedLoop(callers, 10*time.Second, func() {
					if _, err := s.call(t.Context(), Request{Client: string(rune('a' + i)), Class: Write}, forever); err == nil {
						served[i].Add(1)
					}
				})
			})
		}
		all.Wait()
		if few, many := served[0].Load(), served[1].Load(); few*3 < many*2 {
			t.Errorf("300 callers got %d, and 900 got %d", few, many)
		}
	})
}

// A request stops waiting before its deadline, and slots that are never released stop counting.
func TestDeadlinesAndLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		for range firstCeiling {
			_, _ = g.Enter(t.Context(), &Request{})
		}
		for range 3 {
			g.ReportLogDelay(time.Second)
			time.Sleep(sampleInterval)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if _, err := g.Enter(ctx, &Request{}); !errors.Is(err, ErrRefused) || ctx.Err() != nil {
			t.Errorf("with all slots taken: %v, and the context: %v", err, ctx.Err())
		}
		began := time.Now()
		if _, err := g.Enter(t.Context(), &Request{}); err != nil || time.Since(began) > 2*slotLease {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// A quota slows a closed loop down to its rate, refuses the excess of an open loop, and leaves other clients alone.
func TestQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, false)
		s.gate.SetQuotas(map[string]Quota{AnyClient: {Requests: 100, Connections: 1}, "uploads": {Bytes: 1000}, "shop": {}})
		for _, x := range []struct {
			r           Request
			least, most int64 // served in 10 s, of 10,000
		}{
			{Request{Client: "reports"}, 1000, 1210},
			{Request{Client: "uploads", Bytes: 100}, 100, 125},
			{Request{Client: "shop"}, 10_000, 10_000},
			{Request{Client: "member", Relayed: true}, 10_000, 10_000},
		} {
			s.served.Store(0)
			openLoop(time.Millisecond, 10*time.Second, func() {
				if _, err := s.call(t.Context(), x.r, forever); err != nil && !errors.Is(err, ErrQuota) {
					t.Error(err)
				}
			})
			if n := s.served.Load(); n < x.least || n > x.most {
				t.Errorf("%+v: %d were served", x.r, n)
			}
		}
		s.served.Store(0)
		s.refused.Store(0)
		closedLoop(10, 10*time.Second, func() { _, _ = s.call(t.Context(), Request{Client: "reports"}, forever) })
		if s.served.Load() > 1120 || s.refused.Load() > 0 {
			t.Errorf("a closed loop: %d served, %d refused", s.served.Load(), s.refused.Load())
		}
		disconnect, err := s.gate.Connect("reports")
		if _, second := s.gate.Connect("reports"); err != nil || !errors.Is(second, ErrQuota) {
			t.Fatalf("two connections: %v, %v", err, second)
		}
		disconnect()
		if _, err := s.gate.Connect("reports"); err != nil {
			t.Error(err)
		}
	})
}

// Long work takes turns in time slices, and a holder that blocks keeps its slot only for the lease.
func TestLongWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long := NewLongWork(1, sliceLease)
		var running atomic.Int32
		var all sync.WaitGroup
		began := time.Now()
		for _, steps := range []int{1000, 1000, 4} {
			all.Go(func() {
				var slice Slice
				defer slice.End()
				for range steps {
					if err := long.Begin(t.Context(), &slice); err != nil || running.Add(1) > 1 {
						t.Errorf("%d run at once: %v", running.Load(), err)
					}
					time.Sleep(time.Millisecond)
					running.Add(-1)
				}
				if took := time.Since(began); steps == 4 && took > 20*time.Millisecond {
					t.Errorf("the short work took %v", took)
				}
			})
		}
		all.Wait()

		var blocked, next Slice
		began = time.Now()
		if err := errors.Join(long.Begin(t.Context(), &blocked), long.Begin(t.Context(), &next)); err != nil || time.Since(began) != sliceLease {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if blocked.End(); len(long.slots) != 1 {
			t.Error("the end of an expired slice has freed another's slot")
		}
	})
}
