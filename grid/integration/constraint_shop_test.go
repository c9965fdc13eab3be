package integration_test

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
)

type customer struct {
	ID    int    `grid:"id,key"`
	Email string `grid:"email,omitempty"`
	Score int    `grid:"score"`
}

type customerOrder struct {
	ID       int `grid:"id,key"`
	Customer int `grid:"customer,omitempty"`
	Qty      int `grid:"qty"`
}

var (
	uniqueEmail = space.Constraint{Name: "email_key", Kind: space.Unique, Fields: []string{"email"}}
	hasCustomer = space.Constraint{Name: "customer_fkey", Kind: space.ForeignKey, Fields: []string{"customer"}, Parent: "customers"}
	positiveQty = space.Constraint{Name: "qty_check", Kind: space.Check, Condition: "qty > 0"}
)

// shop is customers with unique addresses, and orders that refer to them.
type shop struct {
	*grid.Grid
	customers *grid.Space[customer]
	orders    *grid.Space[customerOrder]
}

// sixteenPartitions keeps the searches of a test short.
func sixteenPartitions(c *grid.Config) { c.Partitions = 16 }

var small gridtest.Option = sixteenPartitions

func mustGet[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errOf[T any](_ T, err error) error { return err }

// openPlain opens the spaces of a shop, which get no constraints if they are new.
func openPlain(t *testing.T, g *grid.Grid) shop {
	t.Helper()
	return shop{g, mustGet(grid.OpenSpace[customer](t.Context(), g, "customers")), mustGet(grid.OpenSpace[customerOrder](t.Context(), g, "orders"))}
}

func openShop(t *testing.T, g *grid.Grid, onDelete space.DeleteAction) shop {
	t.Helper()
	s, refers := openPlain(t, g), hasCustomer
	refers.OnDelete = onDelete
	mustGet(0, s.add(t, "customers", uniqueEmail))
	mustGet(0, s.add(t, "orders", refers, positiveQty))
	return s
}

func (s shop) add(t *testing.T, spaceName string, constraints ...space.Constraint) error {
	t.Helper()
	return errOf(s.AlterSpace(t.Context(), spaceName, grid.Alteration{AddConstraints: constraints}))
}

// refused requires the violation of the named constraint.
func refused(t *testing.T, what string, err, kind error, name string) {
	t.Helper()
	if broken, ok := errors.AsType[*grid.ConstraintError](err); !ok || broken.Name != name || !errors.Is(err, kind) || !errors.Is(err, grid.ErrInvalid) {
		t.Errorf("%s: %v, want a violation of %s", what, err, name)
	}
}

func accepted(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", what, err)
	}
}
