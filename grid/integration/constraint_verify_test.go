package integration_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// fill writes customers whose addresses are a prefix and their id.
func (s shop) fill(t *testing.T, n int, prefix string) {
	t.Helper()
	for from := 0; from < n; from += 250 {
		mustGet(0, s.Transact(t.Context(), func(tx *grid.Tx) (err error) {
			for i := from; i < min(from+250, n); i++ {
				err = errors.Join(err, s.customers.In(tx).Write(customer{ID: i, Email: fmt.Sprint(prefix, i)}))
			}
			return err
		}))
	}
}

// A constraint that a stored entry breaks is refused, also if that is claimed. Once it is added, it knows every stored value.
func TestAConstraintOverStoredEntries(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const size = 1500 // several pages in each partition
		ctx, s := t.Context(), openPlain(t, c.Dial())
		stale := openPlain(t, c.Dial())
		s.fill(t, size, "")
		mustGet(s.customers.Write(ctx, customer{ID: size, Email: "7"}))
		mustGet(s.orders.Write(ctx, customerOrder{1, -1, 0}))
		claim := mustGet(s.customers.Claim(ctx, size, grid.ClaimOptions{}))
		refused(t, "unique", s.add(t, "customers", uniqueEmail), grid.ErrDuplicate, uniqueEmail.Name)
		refused(t, "foreign key", s.add(t, "orders", hasCustomer), grid.ErrForeignKey, hasCustomer.Name)
		err := s.add(t, "orders", positiveQty)
		if refused(t, "check", err, grid.ErrCheck, positiveQty.Name); !strings.Contains(err.Error(), `entry "1"`) {
			t.Errorf("%v does not name the entry", err)
		}
		for _, name := range []string{"customers", "orders"} {
			if left := mustGet(s.Describe(ctx, name)).Constraints; left != nil {
				t.Errorf("%s is left with %+v", name, left)
			}
		}
		mustGet(0, claim.Ack(ctx))
		mustGet(0, s.add(t, "customers", uniqueEmail))
		for i := 0; i < size; i += 97 {
			refused(t, "a handle that has not heard of it", errOf(stale.customers.Write(ctx, customer{ID: -1, Email: fmt.Sprint(i)})), grid.ErrDuplicate, uniqueEmail.Name)
		}
		if n := mustGet(s.Count(ctx, private.ReservationSpace, nil)); n != size {
			t.Errorf("%d reservations for %d entries", n, size)
		}
	}, func(c *grid.Config) { c.Partitions = 4 })
}

// Stale reservations are removed, and those that count stay.
func TestStaleReservationsAreRemoved(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const size = 500
		s := openShop(t, c.Member(0), space.NoAction)
		for _, prefix := range []string{"a", "b", "c", "d"} {
			s.fill(t, size, prefix)
		}
		time.Sleep(15 * time.Second)
		if n := mustGet(s.Count(t.Context(), private.ReservationSpace, nil)); n != size {
			t.Errorf("%d reservations for %d entries", n, size)
		}
		refused(t, "a value in use", errOf(s.customers.Write(t.Context(), customer{ID: -1, Email: "d7"})), grid.ErrDuplicate, uniqueEmail.Name)
	}, small)
}

// After a cold start a grid does not rely on its reservations, which its stores may lack, until it has made them again.
func TestAColdStartVerifiesAgain(t *testing.T) {
	config := grid.Config{Dir: t.TempDir(), Partitions: 4}
	s := openShop(t, mustGet(grid.Open(t.Context(), config)), space.NoAction)
	s.fill(t, 10, "")
	for e, err := range s.Query(t.Context(), private.ReservationSpace, nil, grid.QueryOptions{}) {
		mustGet(0, s.Transact(t.Context(), func(tx *grid.Tx) error { return errOf(tx.Delete(private.ReservationSpace, mustGet(e, err).Key)) }))
	}
	mustGet(0, s.Close())
	mustGet(0, removeLog(config.Dir))
	s = openPlain(t, mustGet(grid.Open(t.Context(), config)))
	defer s.Close()
	refused(t, "at once", errOf(s.customers.Write(t.Context(), customer{ID: -1, Email: "7"})), grid.ErrDuplicate, uniqueEmail.Name)
	mustGet(0, s.add(t, "customers", uniqueEmail)) // it waits for the outcome
	refused(t, "verified", errOf(s.customers.Write(t.Context(), customer{ID: -1, Email: "8"})), grid.ErrDuplicate, uniqueEmail.Name)
}

func removeLog(dir string) error { return os.RemoveAll(filepath.Join(dir, assembly.LogDir)) }
