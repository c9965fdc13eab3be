package replica_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// set changes a register without the log.
func (r *registers) set(name, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.change(name, value)
}

// direct sets a register on the fast path, and reports whether the fast path was open.
func (m *groupMember) direct(name, value string) bool {
	if !m.group.Enter() {
		return false
	}
	defer m.group.Leave()
	m.sm.set(name, value)
	return true
}

// alone starts a single-member group with an in-memory log, so the fast path is open.
func (c *cluster) alone(name string) *groupMember {
	c.t.Helper()
	m := c.found(name)
	c.until("the member is alone", m.group.Alone)
	return m
}

// writers change the state as fast as they can: on the fast path while it is open, and through the
// log otherwise.
type writers struct {
	c    *cluster
	stop chan struct{}
	wg   sync.WaitGroup

	mu     sync.Mutex
	wrote  map[string]string // what was acknowledged last, by register
	direct int
	logged int
}

func (c *cluster) writers(to *groupMember, n int) *writers {
	w := &writers{c: c, stop: make(chan struct{}), wrote: map[string]string{}}
	for i := range n {
		w.wg.Go(func() { w.write(to, fmt.Sprint("w", i)) })
	}
	return w
}

func (w *writers) write(to *groupMember, register string) {
	for i := 0; ; i++ {
		select {
		case <-w.stop:
			return
		default:
		}
		value := fmt.Sprint(i)
		direct := to.direct(register, value)
		if !direct {
			if _, err := to.group.Propose(context.Background(), []byte(register+"="+value)); err != nil {
				w.c.t.Errorf("write %s=%s: %v", register, value, err)
				return
			}
		}
		w.mu.Lock()
		w.wrote[register] = value
		if direct {
			w.direct++
		} else {
			w.logged++
		}
		w.mu.Unlock()
		if i%20 == 0 {
			time.Sleep(time.Millisecond) // or the cluster's time would stand still
		}
	}
}

// end stops the writers and returns what has to be there.
func (w *writers) end() map[string]string {
	close(w.stop)
	w.wg.Wait()
	return w.wrote
}

// A single member with an in-memory log is changed without the log. A replica that joins gets all
// those changes, and from then on everything goes through the log.
func TestWhoJoinsHasWhatWasChangedDirectly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		defer c.close()
		a := c.alone("a")
		c.write("logged", "before")
		want := map[string]string{"logged": "before", "direct": "1"}
		if !a.direct("direct", "1") {
			t.Fatal("a member that is alone lets nobody in")
		}
		for _, name := range []string{"b", "c"} {
			c.join(a, c.start(name, 1, nil))
			if a.group.Alone() || a.direct("direct", "lost") {
				t.Fatalf("with %s in the group it can be changed without the log", name)
			}
			c.agree(want)
		}
		c.write("logged", "after")
		want["logged"] = "after"
		c.agree(want)
	})
}

// Replicas that join while others write at full speed have every change that was acknowledged.
func TestWhoJoinsWhileOthersWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 2, false)
		defer c.close()
		a := c.alone("a")
		w := c.writers(a, 4)
		time.Sleep(10 * time.Millisecond)
		for _, name := range []string{"b", "c"} {
			c.join(a, c.start(name, 1, nil))
		}
		want := w.end()
		c.agree(want)
		if w.direct == 0 || w.logged == 0 {
			t.Errorf("%d changes were direct and %d logged: one way was not tried", w.direct, w.logged)
		}
	})
}

// Adding a replica waits for the callers that are on the fast path.
func TestWhoJoinsWaitsForTheLastCaller(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 6, false)
		defer c.close()
		a, b := c.alone("a"), c.start("b", 1, nil)
		if !a.group.Enter() {
			t.Fatal("a member that is alone lets nobody in")
		}
		var joined atomic.Bool
		c.wg.Go(func() {
			c.join(a, b)
			joined.Store(true)
		})
		for a.group.Alone() {
			runtime.Gosched()
		}
		for range 10_000 { // the others could go on, if they did not wait
			runtime.Gosched()
		}
		a.sm.set("k", "v")
		a.group.Leave()
		c.until("the replica has joined", joined.Load)
		c.agree(map[string]string{"k": "v"})
	})
}

// The fast path is closed while a replica is being added, although the group still has one member.
func TestNobodyIsAloneWhileAReplicaIsAdded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 7, false)
		defer c.close()
		a := c.alone("a")
		a.group.WhileJoining(func() {
			time.Sleep(time.Second)
			if a.group.Alone() || a.group.Enter() {
				t.Error("a caller was let in")
			}
		})
		c.until("the member is alone again", a.group.Alone)
	})
}

// The fast path stays closed once a group has had another replica: raft may still be sending
// entries to it, and it may return with its log.
func TestWhoHasHadOthersIsNotAloneAgain(t *testing.T) {
	for _, stays := range []string{"a", "b"} {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, 3, false)
			defer c.close()
			a, b := c.alone("a"), c.start("b", 1, nil)
			c.join(a, b)
			leaves := a
			if stays == "a" {
				leaves = b
			} else if err := a.group.Transfer(t.Context(), b.id); err != nil {
				t.Fatal(err)
			}
			stayer := c.members[stays]
			c.until("the one who stays leads", func() bool { return stayer.journal.leads() > 0 })
			if err := stayer.group.Remove(t.Context(), leaves.id); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if _, leads := stayer.group.Leading(); !leads || stayer.group.Alone() || stayer.group.Enter() {
				t.Errorf("%s leads: %v, and lets callers in: %v", stays, leads, stayer.group.Alone())
			}
		})
	}
}

// Changes made on the fast path survive a restart of raft within the process, although raft
// restores the state from its snapshot and log.
func TestARestartOfRaftKeepsWhatWasChangedDirectly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 4, false)
		defer c.close()
		a := c.alone("a")
		for round := range 3 {
			w := c.writers(a, 2)
			time.Sleep(10 * time.Millisecond)
			want := maps.Clone(w.end())
			a.group.RestartRaft()
			c.until("raft has started anew and the member is alone", func() bool {
				return a.group.Status().Restarts == uint64(round+1) && a.group.Alone()
			})
			c.agree(want)
		}
	})
}

// The in-memory storage of a closed group lacks the changes made on the fast path, so no replica
// may start from it.
func TestNoReplicaBeginsWithoutWhatWasChangedDirectly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 8, false)
		defer c.close()
		var config replica.GroupConfig
		c.adjust = func(cfg *replica.GroupConfig) { config = *cfg }
		a := c.alone("a")
		a.direct("k", "v")
		if err := a.group.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := replica.OpenGroup(config); !errors.Is(err, replica.ErrStateLost) {
			t.Errorf("a replica over what is left: %v", err)
		}
	})
}

// A failed attempt to add a replica reopens the fast path, and can be retried.
func TestAloneAfterAFailedAddition(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 5, false)
		defer c.close()
		a := c.alone("a")
		a.direct("k", "1")
		a.sm.uncut = errors.New("no image")
		if err := a.group.AddLearner(t.Context(), replica.ServerID{Member: "b", Incarnation: 1}); err == nil || errors.Is(err, replica.ErrIndeterminate) {
			t.Fatalf("a learner without a snapshot for it: %v", err)
		}
		c.until("the member is alone again", a.group.Alone)
		a.sm.uncut = nil
		if !a.direct("k", "2") {
			t.Fatal("a member that is alone again lets nobody in")
		}
		c.join(a, c.start("b", 1, nil))
		c.agree(map[string]string{"k": "2"})
	})
}

// The fast path stays closed if the state could not be restored.
func TestALostStateIsNotChangedDirectly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 9, false)
		defer c.close()
		a := c.start("a", 1, nil)
		if err := a.group.FoundWith(nil, func() error { return errors.New("what it is made of is gone") }); err != nil {
			t.Fatal(err)
		}
		c.until("the member leads", func() bool { return a.journal.leads() > 0 })
		if a.group.Alone() || a.group.Enter() {
			t.Error("a caller was let in")
		}
	})
}

// The fast path is closed if the group has other replicas, keeps its log on disk, or is closed.
func TestWhoIsNotAloneIsNotChangedDirectly(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		if m := c.start("d", 1, nil); m.group.Enter() {
			t.Error("a replica that was never founded lets callers in")
		}
		a := c.found("a")
		time.Sleep(time.Second)
		if a.group.Alone() == c.disk {
			t.Errorf("alone: %v, with its log on disk: %v", a.group.Alone(), c.disk)
		}
		if a.direct("k", "v") == c.disk {
			t.Errorf("callers are let in: %v, with its log on disk: %v", !c.disk, c.disk)
		}
		a.close()
		delete(c.members, "a")
		if a.group.Alone() || a.group.Enter() {
			t.Error("a closed group lets callers in")
		}
	})
}

// A replica that is asked to add itself has no other one afterwards, so its fast path stays open.
func TestAloneAfterAddingItself(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 6, false)
		defer c.close()
		a := c.alone("a")
		self := a.group.Status().Members[0].ID
		if err := errors.Join(a.group.AddLearner(t.Context(), self), a.group.AddVoter(t.Context(), self)); err != nil {
			t.Fatal(err)
		}
		if !a.direct("k", "1") {
			t.Fatal("the fast path has been closed")
		}
		c.join(a, c.start("b", 1, nil))
		c.agree(map[string]string{"k": "1"})
	})
}
