package concert

import (
	"context"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// tables has a space for each table.
type tables struct {
	Seats     *grid.Space[Seat]
	Customers *grid.Space[Customer]
	Orders    *grid.Space[Order]
}

// declareTables makes the spaces, their reader and their sink. A deployment compares each struct with its table.
func declareTables(u *processingunit.Unit) *tables {
	return &tables{
		Seats:     processingunit.Table[Seat](u, "seats", processingunit.DatabaseOwns),
		Customers: processingunit.Table[Customer](u, "customers", processingunit.GridOwns),
		Orders:    processingunit.Table[Order](u, "orders", processingunit.GridOwns),
	}
}

// counters returns the method Count of each space, by its name.
func (t *tables) counters() map[string]func(context.Context, grid.Filter) (int64, error) {
	return map[string]func(context.Context, grid.Filter) (int64, error){
		"seats":     t.Seats.Count,
		"customers": t.Customers.Count,
		"orders":    t.Orders.Count,
	}
}

// Seat is a row of the table seats.
type Seat struct {
	Section string          `grid:"section,key"`
	Number  int32           `grid:"number,key"`
	Price   decimal.Decimal `grid:"price,notnull,decimal=8:2"`
}

// Customer is a row of the table customers.
type Customer struct {
	ID    int64  `grid:"id,key,auto"`
	Email string `grid:"email,notnull,unique"`
}

// Order is a row of the table orders.
type Order struct {
	ID         int64           `grid:"id,key,auto"`
	CustomerID int64           `grid:"customer_id,notnull,references=customers"`
	Section    string          `grid:"section,notnull,unique=one_order_per_seat:1,references=seats:1"`
	Number     int32           `grid:"number,notnull,unique=one_order_per_seat:2,references=seats:2"`
	Price      decimal.Decimal `grid:"price,notnull,decimal=8:2"`
	Status     string          `grid:"status,notnull"`
}
