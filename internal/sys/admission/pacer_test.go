package admission

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A round goes to the oldest waiters. While the gate sheds load it goes to the newest, and to those that are stale.
func TestPacerOrder(t *testing.T) {
	for _, x := range []struct {
		shedding bool
		firstAge time.Duration
		left     int // the waiter that gets no turn
	}{{false, 0, roundTurns}, {true, 0, 0}, {true, 2 * maxAge, 1}} {
		var p readPacer
		turns := make([]chan bool, roundTurns+1)
		for i := range turns {
			since := time.Now().Add(time.Hour) // never stale
			if i == 0 && x.firstAge > 0 {
				since = time.Now().Add(-x.firstAge)
			}
			turns[i] = make(chan bool, 1)
			p.waiters.PushBack(pacedRead{turns[i], since})
		}
		p.nextRound(x.shedding)
		if left := slices.IndexFunc(turns, func(c chan bool) bool { return len(c) == 0 }); left != x.left || p.waiters.Len() != 1 || !p.busy {
			t.Errorf("%+v: waiter %d is the first of %d that are left", x, left, p.waiters.Len())
		}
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
				kept := g.PaceRead(0, func() (at time.Time) {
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
		g.pacer.nextRound(false)
		if all.Wait(); !g.PaceRead(0, time.Now) || g.Status().Expired != 10 {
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
