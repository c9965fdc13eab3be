package main

import (
	"context"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// tables has a space for each table.
type tables struct {
	Stock  *grid.Space[Stock]
	Orders *grid.Space[Order]
}

// declareTables makes the spaces, their reader and their sink. A deployment compares each struct with its table.
func declareTables(u *processingunit.Unit) *tables {
	return &tables{
		Stock:  processingunit.TableWith[Stock](u, "stock", processingunit.Shared, stockOptions),
		Orders: processingunit.TableWith[Order](u, "orders", processingunit.GridOwns, orderOptions),
	}
}

// counters returns the method Count of each space, by its name.
func (t *tables) counters() map[string]func(context.Context, grid.Filter) (int64, error) {
	return map[string]func(context.Context, grid.Filter) (int64, error){
		"stock":  t.Stock.Count,
		"orders": t.Orders.Count,
	}
}

// Stock is a row of the table stock.
type Stock struct {
	_ struct{} `grid:"stock_check" check:"sold <= seats"`

	Section  string          `grid:"section,key"`
	Price    decimal.Decimal `grid:"price,notnull,decimal=8:2"`
	Seats    int32           `grid:"seats,notnull"`
	Sold     int32           `grid:"sold,notnull"`
	Original grid.Original   `grid:"-" json:"-"`
}

// Order is a row of the table orders.
type Order struct {
	ID       int64           `grid:"id,key,auto"`
	Section  string          `grid:"section,notnull,references=stock"`
	Email    string          `grid:"email,notnull"`
	Price    decimal.Decimal `grid:"price,notnull,decimal=8:2"`
	Status   string          `grid:"status,notnull"`
	Original grid.Original   `grid:"-" json:"-"`
}
