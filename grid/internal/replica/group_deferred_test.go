package replica_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// startLate starts a member whose restore finishes when something is sent to sm.later.
func (c *cluster) startLate(name string) *groupMember {
	c.t.Helper()
	sm := newRegisters()
	sm.later = make(chan error, 1)
	m, err := c.tryStart(name, 1, nil, sm)
	if err != nil {
		c.t.Fatal(err)
	}
	return m
}

// A replica whose state is still being restored votes and acknowledges entries, which only needs
// its log. Entries committed meanwhile are applied afterwards.
func TestAReplicaTakesPartWhileItsStateIsMade(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		a := c.found("a")
		c.write("before", "1")
		b := c.startLate("b")
		c.join(a, b)
		c.write("meanwhile", "2") // takes both
		if got := b.sm.carried(); got != 0 {
			t.Errorf("%d entries were applied to no state", got)
		}
		b.sm.later <- nil
		c.write("after", "3")
		c.agree(map[string]string{"before": "1", "meanwhile": "2", "after": "3"})
	})
}

// A replica that has started again takes part while it still applies its log: where another
// one is lost meanwhile, the group goes on.
func TestAReplicaTakesPartWhileItAppliesItsLog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		const entries = 10_000 // more than raft hands over before it waits
		for i := range entries {
			c.write("k", fmt.Sprint(i))
		}
		others := c.others(c.leader())
		disk := c.crash(others[0])
		sm := newRegisters()
		sm.slow = time.Millisecond
		again, err := c.tryStart(others[0].name, 1, disk, sm)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // until it has heard from the leader
		if err := c.leader().group.Transfer(context.Background(), again.id); err == nil {
			t.Error("it took the leadership over, and nobody could write until it had applied everything")
		}
		c.crash(others[1])
		began := time.Now()
		c.write("k", "after")
		if took := time.Since(began); took > time.Second {
			t.Errorf("a write took %v", took)
		}
		if applied := again.group.Status().Applied; applied > entries/2 {
			t.Errorf("it had applied %d entries already", applied)
		}
		c.agree(map[string]string{"k": "after"})
	})
}

// A replica that is elected before its state is restored does not serve until then.
func TestALeaderWithoutStateDoesNotServe(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		a := c.found("a")
		b := c.startLate("b")
		c.join(a, b)
		c.write("k", "v")
		if err := a.group.Transfer(context.Background(), b.id); err != nil {
			t.Fatal(err)
		}
		c.until("raft leads on b", func() bool { return b.group.Status().Role == replica.Leader })
		if _, err := b.group.Propose(context.Background(), []byte("k=w")); !errors.Is(err, replica.ErrIndeterminate) {
			t.Errorf("a command that was agreed on and not applied: %v", err)
		}
		if term, serves := b.group.Leading(); serves || b.journal.leads() != 0 {
			t.Errorf("it serves in term %d without a state", term)
		}
		b.sm.later <- nil
		if leader := c.leader(); leader != b {
			t.Errorf("%v leads", leader.id)
		}
		c.agree(map[string]string{"k": "w"})
	})
}

// A failed restore is reported to the owner, and nothing is applied afterwards. The group continues
// with the other replicas.
func TestAStateThatCannotBeMade(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		gone := errors.New("what it is made of is gone")
		var lost atomic.Pointer[error]
		c.adjust = func(cfg *replica.GroupConfig) { cfg.OnStateLost = func(err error) { lost.Store(&err) } }
		members := threeMembers(t, c)
		d := c.startLate("d")
		c.join(members[0], d)
		c.write("k", "1")
		d.sm.later <- gone
		c.until("the owner knows", func() bool { err := lost.Load(); return err != nil && errors.Is(*err, gone) })
		c.write("k", "2")
		if got := d.sm.carried(); got != 0 {
			t.Errorf("%d entries were applied to no state", got)
		}
		if err := c.leader().group.Remove(context.Background(), d.id); err != nil {
			t.Error(err)
		}
	})
}
