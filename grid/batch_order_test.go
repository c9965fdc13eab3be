package grid_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A read in a batch does not see the write that follows it there, however long it waits for
// the reads of others.
func TestReadInABatchPrecedesLaterWrites(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		def, err := g.Describe(t.Context(), grid.DefaultSpace)
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for caller := range 32 {
			wg.Go(func() {
				for i := range 50 {
					b, key := g.NewBatch(), fmt.Appendf(nil, "%d-%d", caller, i)
					read := b.Get(def.ID, key)
					if caller%8 == 0 {
						b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: key, Kind: space.KindBytes})
					}
					if err := g.Run(t.Context(), b); err != nil {
						t.Error(err)
					}
					if _, err := b.Result(read); !errors.Is(err, grid.ErrNotFound) {
						t.Errorf("the read of %s before its write: %v", key, err)
						return
					}
				}
			})
		}
		wg.Wait()
	})
}

// Set is ordered among the other operations on its key, and is rejected for the same reasons.
func TestSetIsAWriteLikeOthers(t *testing.T) {
	for _, members := range []int{1, 3} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			g := c.Member(0)
			def, err := g.Describe(t.Context(), grid.DefaultSpace)
			if err != nil {
				t.Fatal(err)
			}
			b, key := g.NewBatch(), []byte("key")
			b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: key, Value: []byte("old"), Kind: space.KindBytes, Mode: space.ModeInsert})
			if err := g.Run(t.Context(), b); err != nil {
				t.Fatal(err)
			}
			b.Reset() // nothing of that operation is left in its place
			b.Set(def.ID, key, []byte("new"))
			read, keyless := b.Get(def.ID, key), b.Set(def.ID, nil, []byte("new"))
			if err := g.Run(t.Context(), b); err != nil {
				t.Fatal(err)
			}
			if e, err := b.Entry(read); err != nil || string(e.Value) != "new" || e.Kind != space.KindBytes {
				t.Errorf("%d members: read %+v, %v", members, e, err)
			}
			if _, err := b.Result(keyless); !errors.Is(err, space.ErrInvalid) {
				t.Errorf("%d members: without a key: %v", members, err)
			}
		})
	}
}
