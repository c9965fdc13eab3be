package integration_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// An entry whose lease is older than a foreign key is no parent, neither for a stored child nor for a new one.
func TestAParentWithAnOlderLease(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openPlain(t, c.Dial())
		for id := 1; id <= 3; id++ {
			mustGet(s.customers.Write(ctx, customer{ID: id}, grid.WithLease(time.Hour)))
		}
		mustGet(s.orders.Write(ctx, customerOrder{1, 1, 1}))
		refused(t, "a stored child", s.add(t, "orders", hasCustomer), grid.ErrForeignKey, hasCustomer.Name)
		mustGet(s.customers.Write(ctx, customer{ID: 1}))
		accepted(t, "the constraint", s.add(t, "orders", hasCustomer))

		refused(t, "a new child", errOf(s.orders.Write(ctx, customerOrder{2, 2, 1})), grid.ErrForeignKey, hasCustomer.Name)
		withParent := func(options ...grid.WriteOption) error {
			return s.Transact(ctx, func(tx *grid.Tx) error {
				mustGet(s.customers.In(tx).Read(2))
				return errors.Join(s.customers.In(tx).WriteWith(customer{ID: 2, Score: 1}, options...), s.orders.In(tx).Write(customerOrder{2, 2, 1}))
			})
		}
		refused(t, "with a parent that keeps its lease", withParent(grid.KeepLease()), grid.ErrForeignKey, hasCustomer.Name)
		refused(t, "with a changed parent", s.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(errOf(s.customers.In(tx).Change(3, grid.Add("score", 1))), s.orders.In(tx).Write(customerOrder{3, 3, 1}))
		}), grid.ErrForeignKey, hasCustomer.Name)
		accepted(t, "with a parent that loses it", withParent())
	})
}

// A cascade beyond the size of a transaction names its foreign key, and says what to do.
func TestACascadeThatIsTooLarge(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const children, together = space.MaxOps + 100, 500
		ctx, s := t.Context(), openShop(t, c.Dial(), space.Cascade)
		mustGet(s.customers.Write(ctx, customer{ID: 1}))
		for from := 0; from < children; from += together {
			mustGet(0, s.Transact(ctx, func(tx *grid.Tx) (err error) {
				for i := from; i < min(from+together, children); i++ {
					err = errors.Join(err, s.orders.In(tx).Write(customerOrder{i, 1, 1}))
				}
				return err
			}))
		}
		_, err := s.customers.Delete(ctx, 1)
		if !errors.Is(err, grid.ErrTooLarge) || !strings.Contains(err.Error(), hasCustomer.Name) || !strings.Contains(err.Error(), "first delete or detach") {
			t.Errorf("the delete: %v", err)
		}
		if n := mustGet(s.orders.Count(ctx, nil)); n != children {
			t.Errorf("%d children are left", n)
		}
	})
}
