package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The reads of a batch take effect in order within a partition. If the first waits for a transaction, the second shows what was
// written before that committed.
func TestAReadDoesNotOvertakeOneThatWaits(t *testing.T) {
	t.Run("one member", func(t *testing.T) { readBehindATransaction(t, 1) })
	t.Run("three members", func(t *testing.T) { readBehindATransaction(t, 3) })
}

func readBehindATransaction(t *testing.T, members int) {
	gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
		ctx, writer := t.Context(), c.Dial()
		def, err := writer.Describe(ctx, "default")
		first, second := []byte("{a}first"), []byte("{a}second")
		p := def.PartitionOf(first, writer.Partitions())
		clock, failed := writer.Clock(ctx, p)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		run := func(ops ...space.Op) {
			b := writer.NewAtomicBatch()
			for _, o := range ops {
				b.DoIn(p, o)
			}
			if err := writer.Run(ctx, b); err != nil {
				t.Error(err)
			}
		}
		for i := range members {
			for _, joined := range []bool{false, true} {
				id, value := space.TxnID{Session: 1, Number: uint64(time.Now().UnixNano())}, []byte(time.Now().String())
				run(space.Op{Code: space.OpPrepare, Txn: id, Home: p, Target: uint64(clock.Add(time.Minute)), Lease: time.Minute},
					space.Op{Code: space.OpWrite, Space: def.ID, Key: first, Value: value})
				time.AfterFunc(50*time.Millisecond, func() {
					run(space.Op{Code: space.OpWrite, Space: def.ID, Key: second, Value: value})
					run(space.Op{Code: space.OpFinish, Txn: id, Flags: space.FlagCommit})
				})
				if got := readBoth(t, c.Member(i), def.ID, first, second, joined); got != [2]string{string(value), string(value)} {
					t.Errorf("member %d of %d reads %q, want %q twice", i, members, got, value)
				}
				time.Sleep(time.Second)
			}
		}
	})
}

// readBoth reads two keys in one batch. If joined is set, a GetMany comes before them, which takes another path.
func readBoth(t *testing.T, g *grid.Grid, id space.ID, first, second []byte, joined bool) (values [2]string) {
	t.Helper()
	b := g.NewBatch()
	if joined {
		b.GetMany(id, []byte("{a}x"), []byte("{a}y"))
	}
	steps := []int{b.Get(id, first), b.Get(id, second)}
	if err := g.Run(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	for i, step := range steps {
		e, _ := b.Entry(step) // a missing entry is the empty value
		values[i] = string(e.Value)
	}
	return values
}
