package examples

import (
	"errors"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Without a database, a table of which only a part is loaded is an ordinary space too.
func TestPartOfATableWithoutADatabase(t *testing.T) {
	type User struct {
		ID int64 `grid:"id,key"`
	}
	type Order struct {
		ID   int64 `grid:"id,key,auto"`
		User int64 `grid:"user_id,references=users"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, u := t.Context(), processingunit.New("sales")
		users := processingunit.TableWith[User](u, "users", processingunit.DatabaseOwns, processingunit.TableOptions{Omit: []string{"password"}})
		orders := processingunit.TableWith[Order](u, "orders", processingunit.GridOwns, processingunit.TableOptions{
			NewRowsOnly: true, KeepFor: 24 * time.Hour,
		})
		c.Deploy(func() *processingunit.Unit { return u })
		if _, err := users.Write(ctx, User{ID: 1}); err != nil {
			t.Fatal(err)
		}
		if _, err := orders.Insert(ctx, &Order{User: 1}); err != nil {
			t.Error(err)
		}
	})
}

// Without a database, a table has the constraints that its tags declare.
func TestTableWithoutADatabase(t *testing.T) {
	type Order struct {
		ID int64 `grid:"id,key,auto"`
	}
	type Line struct {
		Order int64           `grid:"order_id,key,references=orders"`
		No    int             `grid:"line_no,key"`
		Price decimal.Decimal `grid:"price,decimal=8:2"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, u := t.Context(), processingunit.New("sales")
		orders := processingunit.Table[Order](u, "orders", processingunit.GridOwns)
		lines := processingunit.Table[Line](u, "order_lines", processingunit.GridOwns)
		c.Deploy(func() *processingunit.Unit { return u })
		var o Order
		if _, err := orders.Insert(ctx, &o); err != nil {
			t.Fatal(err)
		}
		if _, err := lines.Write(ctx, Line{Order: o.ID, No: 1}); err != nil {
			t.Error(err)
		}
		if _, err := lines.Write(ctx, Line{Order: o.ID + 1, No: 1}); !errors.Is(err, grid.ErrForeignKey) {
			t.Errorf("a line without its order: %v", err)
		}
	})
}

// Without a database, a counter is an ordinary field, whose bound is not checked.
func TestCounterWithoutADatabase(t *testing.T) {
	type Stock struct {
		ID        int64 `grid:"id,key"`
		InStock   int32 `grid:"in_stock"`
		Allocated int32 `grid:"allocated"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, u := t.Context(), processingunit.New("sales")
		stock := processingunit.TableWith[Stock](u, "stock", processingunit.Shared, processingunit.TableOptions{
			Counters: []string{"allocated"},
			Bounds:   []string{"allocated <= in_stock"},
		})
		c.Deploy(func() *processingunit.Unit { return u })
		if _, err := stock.Write(ctx, Stock{ID: 1}); err != nil {
			t.Fatal(err)
		}
		if _, err := stock.Change(ctx, 1, grid.Add("allocated", 1)); err != nil {
			t.Error(err)
		}
	})
}
