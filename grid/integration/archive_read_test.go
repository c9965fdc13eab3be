package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TestReadsByFilterAndTheArchive: a read by filter and a sorted page find archived entries, and a query in a
// transaction, which could not see them, is refused.
func TestReadsByFilterAndTheArchive(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.overflow(t)
	g := v.members[1]
	for _, o := range []grid.ReadOptions{{Limit: vaultEntries}, {Limit: vaultEntries, Wait: time.Second}} {
		if es, err := g.ReadMatch(v.ctx, "orders", grid.Where("number >= 0"), o); err != nil || len(es) != vaultEntries {
			t.Errorf("%+v: %d entries, %v", o, len(es), err)
		}
	}
	if es, err := g.ReadMatch(v.ctx, "orders", nil, grid.ReadOptions{Limit: 3}); err != nil || len(es) != 3 {
		t.Errorf("%d of 3 entries, %v", len(es), err)
	}
	page, err := g.QueryPage(v.ctx, "orders", nil, grid.QueryOptions{OrderBy: "number", Limit: vaultEntries - 1, Archive: true})
	if err != nil || len(page.Values) != vaultEntries-1 || string(page.Values[0].Key) != "order0" || page.Next == "" {
		t.Errorf("sorted: %d entries, %v", len(page.Values), err)
	}
	var queried error
	committed := g.Transact(v.ctx, func(tx *grid.Tx) error {
		_, queried = tx.Query("orders", grid.Where("number < 10"))
		return queried
	})
	if !errors.Is(queried, space.ErrArchived) {
		t.Errorf("in a transaction: %v, and its commit: %v", queried, committed)
	}
}
