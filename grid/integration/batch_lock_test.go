package integration_test

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

func defaultSpaceID(t *testing.T, g *grid.Grid) space.ID {
	t.Helper()
	def, err := g.Describe(t.Context(), grid.DefaultSpace)
	if err != nil {
		t.Fatal(err)
	}
	return def.ID
}

// Many callers, whose writes share commands, set two keys to one value beside transactions that lock
// the second. No reader finds one of the two set without the other.
func TestJoinedWritesBesideTransactions(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		id := defaultSpaceID(t, g)
		var wg sync.WaitGroup
		for pair := range 48 {
			x, y := fmt.Appendf(nil, "{a}x%d", pair), fmt.Appendf(nil, "{a}y%d", pair)
			wg.Go(func() {
				for i := range 10 {
					b, value := g.NewBatch(), fmt.Append(nil, i)
					b.Set(id, x, value)
					b.Set(id, y, value)
					b.Join(0)
					err := g.Run(ctx, b)
					if _, failed := b.Result(1); err != nil || failed != nil {
						t.Error(err, failed)
					}
				}
			})
			if pair%4 != 0 {
				continue
			}
			wg.Go(func() {
				for range 10 {
					var first, second grid.Entry
					err := g.Transact(ctx, func(tx *grid.Tx) error {
						second, _ = tx.Read(grid.DefaultSpace, y)
						return tx.Write(grid.DefaultSpace, grid.Entry{Key: fmt.Append(nil, "{b}", pair), Value: x})
					})
					err = errors.Join(err, g.Transact(ctx, func(tx *grid.Tx) error {
						first, _ = tx.Read(grid.DefaultSpace, x)
						second, _ = tx.Read(grid.DefaultSpace, y)
						return nil
					}))
					if err != nil || !bytes.Equal(first.Value, second.Value) {
						t.Errorf("%s is %q and %s is %q: %v", x, first.Value, y, second.Value, err)
					}
				}
			})
		}
		wg.Wait()
	})
}

// A joint batch whose results exceed one reply has no effect. A plain batch is carried out whole.
func TestBatchesWithLargeResults(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Dial(), t.Context()
		id, key := defaultSpaceID(t, g), []byte("key")
		const size, appends = 1_000_000, 7
		fill := func(b *grid.Batch) *grid.Batch {
			b.Set(id, key, make([]byte, size))
			for range appends {
				b.Do(space.Op{Code: space.OpChange, Flags: space.FlagReturn, Space: id, Key: key, Mutations: []space.Mutation{{Code: space.MutAppend, Arg: []byte{1}}}})
			}
			b.Get(id, key)
			return b
		}
		joint, plain := fill(g.NewAtomicBatch()), g.NewBatch()
		before := plain.Get(id, key)
		if err := errors.Join(g.RunJoint(ctx, joint), g.Run(ctx, fill(plain))); err != nil {
			t.Fatal(err)
		}
		if _, err := joint.Result(6); !errors.Is(err, space.ErrTooLarge) {
			t.Errorf("the sixth append of the joint batch: %v", err)
		}
		if _, err := plain.Entry(before); !errors.Is(err, grid.ErrNotFound) {
			t.Errorf("the joint batch has left an entry: %v", err)
		}
		if e, err := plain.Entry(plain.Len() - 1); err != nil || len(e.Value) != size+appends {
			t.Errorf("the plain batch has left %d bytes: %v", len(e.Value), err)
		}
	})
}
