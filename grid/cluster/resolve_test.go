package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The keys of a dead coordinator are free soon after its lease, wherever it stops between two checks of the leader.
func TestAbandonedKeysAreFreeSoonAfterTheLease(t *testing.T) {
	const (
		lease = 400 * time.Millisecond
		poll  = 10 * time.Millisecond
	)
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Partitions: 6})
		g.start("a", "b", "c")
		g.ready()
		r := g.nodes["a"].Router()
		id, keys := defaultSpace(t, r), keysApart(r, 2)
		parts := []*TxnPart{partOf(r, writeOp(id, keys[0], "new")), partOf(r, writeOp(id, keys[1], "new"))}
		send := func(ops ...space.Op) error {
			c := &Call{Partition: at(r, keys[1]), Ops: ops, Once: true}
			r.Do(t.Context(), []*Call{c})
			return router.Failure(c)
		}
		for offset := time.Duration(0); offset < resolveEvery; offset += resolveEvery / 10 {
			time.Sleep(2*resolveEvery + offset)
			ref, err := router.CoordinatorOf(r).Begin(t.Context(), parts)
			if err != nil {
				t.Fatal(err)
			}
			prepare := space.Op{Code: space.OpPrepare, Txn: ref.ID, Home: ref.Home, Target: uint64(ref.Until), Lease: lease}
			if err := send(prepare, writeOp(id, keys[1], "new")); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			for send(writeOp(id, keys[1], "free")) != nil && time.Since(began) < TxnTime {
				time.Sleep(poll)
			}
			if locked := time.Since(began); locked < lease-poll || locked > resolveEvery+5*poll {
				t.Errorf("%v after a check, the key was locked for %v", offset, locked)
			}
		}
	})
}
