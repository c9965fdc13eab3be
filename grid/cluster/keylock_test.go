package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/space"
)

// lockKey takes the exclusive advisory lock of a key for an owner, who never releases it.
func lockKey(t *testing.T, r *Router, id space.ID, key string, owner uint64) {
	t.Helper()
	c := &Call{Partition: at(r, key), Once: true, Ops: []space.Op{
		{Code: space.OpLock, Txn: space.TxnID{Session: 7, Number: owner}}, {Code: space.OpRead, Space: id, Key: []byte(key)},
	}}
	if r.Do(t.Context(), []*Call{c}); c.Err != nil || c.Reply.Code != space.OK {
		t.Errorf("locking %s: %v, %v", key, c.Err, c.Reply.Code)
	}
}

// commitHook is a member that passes the commits in a home partition to a function.
type commitHook struct {
	Service
	commit func(submit func() []Outcome) []Outcome
}

func (h commitHook) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	submit := func() []Outcome { return h.Service.Submit(ctx, g, subs) }
	var c space.Command
	if space.DecodeCommand(&c, subs[0].Command) == nil && c.Ops[0].Code == space.OpPrepare && c.Ops[0].Flags == space.FlagCommit {
		return h.commit(submit)
	}
	return submit()
}

// hookedRouter returns a router that uses two-phase commit.
func hookedRouter(n *localNode, commit func(submit func() []Outcome) []Outcome) *Router {
	return routerAt(n, space.LevelOnePhase-1, commitHook{n, commit})
}

// An advisory lock lets its owner commit, aborts other transactions and makes plain writes wait, for no
// longer than its lease.
func TestAnAdvisoryLockOrdersWriters(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, level space.Level) {
		n := alone(t, NodeConfig{Partitions: 4})
		r := routerAt(n, level, n)
		defer r.Close()
		id, keys := defaultSpace(t, r), keysApart(r, 2)
		a, b := partOf(r, writeOp(id, keys[0], "1")), partOf(r, writeOp(id, keys[1], "1"))
		lockKey(t, r, id, keys[0], 1)
		for _, parts := range [][]*TxnPart{{a}, {a, b}, {b, a}} {
			if err := r.Transact(t.Context(), parts); !errors.Is(err, space.ErrLocked) || a.Results[0].Code != space.CodeLocked {
				t.Errorf("another transaction of %d parts: %v", len(parts), err)
			}
		}
		began := time.Now()
		if err := r.Transact(keylock.WithOwner(t.Context(), space.TxnID{Session: 7, Number: 1}), []*TxnPart{b, a}); err != nil {
			t.Errorf("the owner: %v", err)
		}
		if write(t, r, id, keys[0], "2"); time.Since(began) != 0 {
			t.Errorf("a write waited for %v after the commit", time.Since(began))
		}
		lockKey(t, r, id, keys[0], 2)
		if write(t, r, id, keys[0], "3"); time.Since(began) != keylock.Lease {
			t.Errorf("a write waited for %v behind a dead owner", time.Since(began))
		}
	})
}

// The retry of a commit that has taken effect gets its reply, although another has locked the key since.
func TestARetriedCommitIsNotAbortedByALock(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, level space.Level) {
		n := alone(t, NodeConfig{Partitions: 4})
		id, keys, lost := defaultSpace(t, n.Router()), keysApart(n.Router(), 2), false
		r := routerAt(n, level, commitHook{n, func(submit func() []Outcome) []Outcome {
			outs := submit()
			if !lost {
				lost, outs[0] = true, Outcome{Err: ErrIndeterminate}
				lockKey(t, n.Router(), id, keys[0], 1)
			}
			return outs
		}})
		defer r.Close()
		err := r.Transact(t.Context(), []*TxnPart{partOf(r, writeOp(id, keys[0], "1")), partOf(r, writeOp(id, keys[1], "1"))})
		if got, _ := read(t, r, id, keys[1]); err != nil || got != "1" {
			t.Errorf("the other partition has %q: %v", got, err)
		}
	})
}

// The keys of a coordinator that stops before its commit are free within a second. If it then goes on, it
// changes nothing.
func TestAStalledCoordinatorLosesItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 4})
		id, keys := defaultSpace(t, n.Router()), keysApart(n.Router(), 2)
		r := hookedRouter(n, func(submit func() []Outcome) []Outcome {
			began := time.Now()
			if write(t, n.Router(), id, keys[1], "plain"); time.Since(began) > time.Second {
				t.Errorf("the key was locked for %v", time.Since(began))
			}
			return submit()
		})
		defer r.Close()
		err := r.Transact(t.Context(), []*TxnPart{partOf(r, writeOp(id, keys[0], "1")), partOf(r, writeOp(id, keys[1], "1"))})
		if got, _ := read(t, r, id, keys[0]); !errors.Is(err, ErrTxnTooSlow) || got != "" {
			t.Errorf("the home has %q: %v", got, err)
		}
	})
}

// A plain write gets through although prepared transactions that read its key overlap without a gap.
func TestReadLocksDoNotStarveAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 8})
		id, keys := defaultSpace(t, n.Router()), keysApart(n.Router(), 3)
		write(t, n.Router(), id, keys[2], "0")
		var done atomic.Bool
		var wg sync.WaitGroup
		for _, own := range keys[:2] {
			r := hookedRouter(n, func(submit func() []Outcome) []Outcome {
				time.Sleep(10 * time.Millisecond)
				return submit()
			})
			defer r.Close()
			wg.Go(func() {
				for i := 0; i < 200 && !done.Load(); i++ {
					shared := space.Op{Code: space.OpRead, Space: id, Key: []byte(keys[2])}
					_ = r.Transact(t.Context(), []*TxnPart{partOf(r, writeOp(id, own, "1")), partOf(r, shared)})
					time.Sleep(time.Millisecond)
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		began := time.Now()
		if write(t, n.Router(), id, keys[2], "1"); time.Since(began) > 100*time.Millisecond {
			t.Errorf("the write waited for %v", time.Since(began))
		}
		done.Store(true)
		wg.Wait()
	})
}
