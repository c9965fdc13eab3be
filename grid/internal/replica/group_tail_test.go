package replica_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// tailed is a single-member group on disk whose callers may apply commands before they are logged.
type tailed struct {
	*cluster
	a     *groupMember
	order sync.Mutex // of Log and the change, as a partition has one
	lost  atomic.Int64
}

func newTailed(t *testing.T, seed uint64) *tailed {
	c := &tailed{cluster: newCluster(t, seed, true)}
	c.ahead = true
	c.adjust = func(cfg *replica.GroupConfig) {
		cfg.OnTail, cfg.OnTailLost = func() func() { return func() {} }, func(error) { c.lost.Add(1) }
		cfg.SnapshotLogBytes = 4 << 10
	}
	c.a = c.found("a")
	c.write("first", "entry")
	return c
}

// apply sets a register before the log has that. It returns nil if the group does not let it.
func (c *tailed) apply(name, value string) *replica.Receipt {
	if !c.a.group.EnterLogging(context.Background()) {
		return nil
	}
	defer c.a.group.Leave()
	c.order.Lock()
	defer c.order.Unlock()
	r := c.a.group.Log([]byte(name + "=" + value))
	if r != nil {
		c.a.sm.set(name, value)
	}
	return r
}

// mixed has some callers apply commands and others submit them, so many each, and returns what was
// acknowledged last and how many were applied ahead.
func (c *tailed) mixed(rounds int, meanwhile func()) (want map[string]string, ahead int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	want = map[string]string{}
	for caller := range 6 {
		wg.Go(func() {
			name := fmt.Sprint("caller", caller)
			for i := range rounds {
				var r *replica.Receipt
				var err error
				if caller > 0 {
					r = c.apply(name, fmt.Sprint(i))
				}
				if r != nil {
					<-r.Done()
					err = r.Err()
				} else {
					_, err = c.a.group.Propose(context.Background(), fmt.Appendf(nil, "%s=%d", name, i))
				}
				if err != nil {
					c.t.Errorf("%s=%d: %v", name, i, err)
					return
				}
				mu.Lock()
				if want[name] = fmt.Sprint(i); r != nil {
					ahead++
				}
				mu.Unlock()
				time.Sleep(time.Duration(caller*i%7) * 200 * time.Microsecond)
			}
		})
	}
	meanwhile()
	wg.Wait()
	return want, ahead
}

// restart cuts the power of the member and waits until it serves again.
func (c *tailed) restart() {
	c.a = c.start("a", 1, c.crash(c.a))
	c.leader()
}

// Commands that callers apply and those that are submitted are in the log in the order in which the
// state has had them, once each, wherever snapshots fall: the digest tells any two orders apart.
func TestTheLogHasTheOrderOfTheState(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTailed(t, 1)
		defer c.close()
		for round := range 6 {
			c.a.tap.slow.Store(int64(time.Millisecond))
			want, ahead := c.mixed(40+7*round, func() {})
			if ahead == 0 || c.a.sm.cut.Load() == 0 {
				t.Errorf("%d commands were applied ahead, %d snapshots cut: one was not tried", ahead, c.a.sm.cut.Load())
			}
			_, before := c.a.sm.state()
			c.restart()
			if _, after := c.a.sm.state(); after != before {
				t.Fatalf("round %d: the state was %x, its log makes %x", round, before, after)
			}
			c.agree(want)
		}
	})
}

// A receipt is not done before the disk is, and a snapshot waits for it.
func TestAReceiptWaitsForTheDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTailed(t, 2)
		defer c.close()
		const sync = 100 * time.Millisecond
		c.a.tap.slow.Store(int64(sync))
		began, r := time.Now(), c.apply("k", "v")
		if r == nil || c.a.group.Unlogged() != r {
			t.Fatal("a member that is alone lets nobody in, or does not know what is unlogged")
		}
		short, cancel := context.WithTimeout(t.Context(), sync/2)
		defer cancel()
		if err := c.a.group.Logged(short); !errors.Is(err, replica.ErrIndeterminate) {
			t.Errorf("before the disk has it: %v", err)
		}
		if err := c.a.group.Snapshot(t.Context()); err != nil {
			t.Error(err)
		}
		if <-r.Done(); r.Err() != nil || time.Since(began) < sync || c.a.group.Unlogged() != nil {
			t.Errorf("after %v: %v", time.Since(began), r.Err())
		}
		_, before := c.a.sm.state()
		c.restart()
		if _, after := c.a.sm.state(); after != before {
			t.Errorf("the state was %x, its snapshot and log make %x", before, after)
		}
	})
}

// The unsynced tail is bounded; beyond the limit, callers use Submit.
func TestATailIsBounded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTailed(t, 3)
		defer c.close()
		if !c.a.group.EnterLogging(t.Context()) { // and no tail is taken until Leave
			t.Fatal("a member that is alone lets nobody in")
		}
		value, taken := strings.Repeat("v", 1<<20), 0
		for ; taken < 100 && c.a.group.Log([]byte("k="+value)) != nil; taken++ {
			c.a.sm.set("k", value)
		}
		c.a.group.Leave()
		if err := c.a.group.Logged(t.Context()); err != nil || taken != 3 {
			t.Errorf("%d commands of a MiB were taken: %v", taken, err)
		}
	})
}

// Replicas that join while callers use the fast path get everything, and the fast path is closed
// afterwards.
func TestWhoJoinsHasTheTail(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTailed(t, 4)
		defer c.close()
		c.a.tap.slow.Store(int64(time.Millisecond))
		want, ahead := c.mixed(100, func() {
			time.Sleep(50 * time.Millisecond)
			c.join(c.a, c.start("b", 1, nil))
		})
		c.write("last", "entry")
		c.agree(want)
		if ahead == 0 || c.apply("k", "v") != nil {
			t.Errorf("%d commands were applied ahead; or one is with two replicas", ahead)
		}
	})
}

// Everything that was applied is in the log when raft restarts and when the group closes.
func TestATailOutlastsRaft(t *testing.T) {
	for name, end := range map[string]func(*tailed){
		"restart": func(c *tailed) { c.a.group.RestartRaft() },
		"close":   func(c *tailed) { _ = c.a.group.Close() },
	} {
		simulate(t, func(t *testing.T) {
			c := newTailed(t, 5)
			defer c.close()
			c.a.tap.slow.Store(int64(10 * time.Millisecond))
			c.apply("k", "1")
			time.Sleep(time.Millisecond)
			r := c.apply("k", "2") // behind an entry in flight
			end(c)
			if <-r.Done(); r.Err() != nil {
				t.Errorf("%s: %v", name, r.Err())
			}
			time.Sleep(time.Second)
			c.restart()
			c.agree(map[string]string{"k": "2"})
		})
	}
}

// If raft rejects commands that were already applied, their caller gets an unknown outcome, the
// owner is notified, and the state is unusable.
func TestALostTailEndsTheReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newTailed(t, 6)
		defer c.close()
		if !c.a.group.EnterLogging(t.Context()) {
			t.Fatal("a member that is alone lets nobody in")
		}
		r := c.a.group.Log([]byte("k=lost"))
		c.a.sm.set("k", "lost")
		c.a.group.Depose()
		c.a.group.Leave()
		if <-r.Done(); !errors.Is(r.Err(), replica.ErrIndeterminate) {
			t.Errorf("the receipt: %v", r.Err())
		}
		time.Sleep(10 * time.Second) // it could be elected again
		_, err := c.a.group.Propose(t.Context(), []byte("k=later"))
		if err == nil || c.a.group.Logged(t.Context()) == nil || c.a.group.Snapshot(t.Context()) == nil || c.apply("k", "v") != nil {
			t.Error("the state is still used")
		}
		if c.lost.Load() != 1 {
			t.Errorf("the owner was told %d times", c.lost.Load())
		}
		if c.restart(); c.a.sm.read("k") == "lost" || c.a.sm.read("first") != "entry" {
			t.Errorf("after a start: %v", c.a.sm.values)
		}
	})
}
