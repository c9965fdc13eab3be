package processingunit_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// A call runs again if an entry that a worker has only read changes before the commit.
func TestAStaleRunOnAWorkerIsRepeated(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var s workerShop
		s.deploy(t, c, c.Dial(), c.Dial(), c.Dial())
		g, ctx := c.Dial(), t.Context()
		setPrice := func(price string) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				return tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("price"), Kind: grid.Bytes, Value: []byte(price)})
			})
		}
		must(0, setPrice("old"))
		s.hook.Store(new(func(tx *grid.Tx, r cart, onWorker bool) error {
			if r.First != "priced" {
				return nil
			}
			price, err := tx.Read(grid.DefaultSpace, []byte("price"))
			if err != nil {
				return err
			}
			if onWorker && string(price.Value) == "old" {
				if err := setPrice("new"); err != nil {
					return err
				}
			}
			return tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("paid"), Kind: grid.Bytes, Value: price.Value})
		}))
		must(0, s.callOnWorker(t, g, func(int) error { return errorOf(addOne.Call(ctx, g, cart{First: "priced"})) }))
		must(0, g.Transact(ctx, func(tx *grid.Tx) error {
			paid, err := tx.Read(grid.DefaultSpace, []byte("paid"))
			if err == nil && string(paid.Value) != "new" {
				t.Errorf("the call has committed with the %s price", paid.Value)
			}
			return err
		}))
	})
}
