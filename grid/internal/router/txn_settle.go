package router

import (
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// settleWait is how long a finished transaction waits for a later decision in its home to settle it, before it gets a
// command of its own. It may wait twice as long, which must stay below TxnTime: from then on the home's leader finishes it again.
const settleWait = time.Second

// unsettledTxns are the transactions that have finished in all participants, and whose homes do not know that yet. Under load the
// next decision in each home tells it (piggybacking).
type unsettledTxns struct {
	mu     sync.Mutex
	byHome map[space.PartitionID]unsettledIn
	timer  *time.Timer // nil while byHome is empty
}

type unsettledIn struct {
	ids   []space.TxnID
	since time.Time // of the oldest
}

// settle tells the home of a transaction that all participants have finished. It does not block.
func (t *Coordinator) settle(ref TxnRef) {
	if t.inProgress.Load() > 1 && t.r.State().Level >= space.LevelGroups {
		t.settleSoon(ref.Home, ref.ID)
	} else {
		t.Later(ref, SettleLeft)
	}
}

// settleSoon leaves transactions for a later decision in their home.
func (t *Coordinator) settleSoon(home space.PartitionID, ids ...space.TxnID) {
	if len(ids) == 0 {
		return
	}
	u := &t.unsettled
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byHome == nil {
		u.byHome = map[space.PartitionID]unsettledIn{}
	}
	in, waiting := u.byHome[home]
	if !waiting {
		in.since = time.Now()
	}
	in.ids = append(in.ids, ids...)
	u.byHome[home] = in
	if u.timer == nil && t.ctx.Err() == nil {
		u.timer = time.AfterFunc(settleWait, t.settleOverdue)
	}
}

// settleOverdue queues a command for each transaction that has waited long enough.
func (t *Coordinator) settleOverdue() {
	u := &t.unsettled
	u.mu.Lock()
	defer u.mu.Unlock()
	for home, in := range u.byHome {
		if time.Since(in.since) < settleWait {
			continue
		}
		for _, id := range in.ids {
			t.Later(TxnRef{ID: id, Home: home}, SettleLeft)
		}
		delete(u.byHome, home)
	}
	if u.timer = nil; len(u.byHome) > 0 && t.ctx.Err() == nil {
		u.timer = time.AfterFunc(settleWait, t.settleOverdue)
	}
}

// take removes as many of a home's transactions as one command may settle, and returns them.
func (u *unsettledTxns) take(home space.PartitionID) []space.TxnID {
	u.mu.Lock()
	defer u.mu.Unlock()
	in := u.byHome[home]
	if len(in.ids) <= space.MaxSettled {
		delete(u.byHome, home)
		return in.ids
	}
	taken := slices.Clone(in.ids[:space.MaxSettled])
	in.ids = in.ids[space.MaxSettled:]
	u.byHome[home] = in
	return taken
}

// stop leaves the remaining transactions to the leaders of their homes.
func (u *unsettledTxns) stop() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer != nil {
		u.timer.Stop()
	}
}
