package admission

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The pacer serves the oldest waiter first. While the gate sheds load it serves the newest, and those that are stale.
func TestPacerOrder(t *testing.T) {
	for _, x := range []struct {
		newestFirst bool
		firstAge    time.Duration
		want        []int
	}{{false, 0, []int{0, 1, 2}}, {true, 0, []int{2, 1, 0}}, {true, 2 * maxAge, []int{0, 2, 1}}} {
		synctest.Test(t, func(t *testing.T) {
			var p readPacer
			var order []int
			var all sync.WaitGroup
			for i, age := range []time.Duration{x.firstAge, 0, 0} {
				turn := make(chan struct{})
				p.waiters.PushBack(pacedRead{turn, time.Now().Add(-age)})
				all.Go(func() {
					<-turn
					order = append(order, i)
					p.handOn(x.newestFirst)
				})
			}
			p.handOn(x.newestFirst)
			if all.Wait(); !slices.Equal(order, x.want) || p.busy {
				t.Errorf("%+v: the order is %v", x, order)
			}
		})
	}
}

// Every connection gets its turn, and only a request that has waited and whose client has given up is dropped.
func TestPaceRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		g.limited.Store(true)
		g.pacer.busy = true
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				gone := i%10 == 0
				kept := g.PaceRead(func() (at time.Time) {
					if gone {
						at = time.Now()
					}
					return at
				})
				if kept == gone {
					t.Errorf("request %d: kept is %t", i, kept)
				}
			})
		}
		time.Sleep(MinPatience)
		g.pacer.handOn(false)
		if all.Wait(); !g.PaceRead(time.Now) || g.Status().Expired != 10 {
			t.Errorf("%+v", g.Status())
		}
	})
}

// Connections are paced as soon as a sample is late, and not before.
func TestLateSampleStartsPacing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		for range requestsToSample {
			ticket, _ := g.TryEnter(1)
			ticket.Release()
		}
		time.Sleep(3 * sampleInterval)
		synctest.Wait()
		if g.paces() {
			t.Error("it paces while samples are in time")
		}
		g.mu.Lock()
		g.mu.timer.Reset(time.Second) // as a full scheduler would
		g.mu.Unlock()
		if time.Sleep(sampleInterval + 2*paceDelay); !g.paces() {
			t.Error("it does not pace while the sample is late")
		}
		if time.Sleep(3 * time.Second); g.paces() {
			t.Error("it still paces when it is idle")
		}
	})
}
