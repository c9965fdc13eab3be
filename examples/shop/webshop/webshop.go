// Package webshop is the processing unit of the example shop. It is a package of its own so that
// spacegrid demo elastic can run it too. As an example, it may change in any release.
package webshop

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Item is an entry of the catalogue, which every instance has in memory.
type Item struct {
	ID    int             `grid:"id,key"`
	Name  string          `grid:"name"`
	Price decimal.Decimal `grid:"price,decimal=12:2"`
}

// Counter counts the visits or the orders of an item.
type Counter struct {
	Item  int `grid:"item,key"`
	Count int `grid:"count"`
}

// Order is a purchase, and the buyer's receipt. The orders of an item are numbered from 1.
type Order struct {
	Item   int    `grid:"item,routing"       json:"item"`
	Number int    `grid:"number,key"         json:"number"`
	Buyer  string `grid:"buyer"              json:"buyer"`
	Total  string `grid:"total,decimal=12:2" json:"total"` // such as "7.90"
}

// Visit asks for the page of an item. With a buyer, it also buys the item.
type Visit struct {
	Item  int    `grid:"item"`
	Buyer string `grid:"buyer"`
}

// Page is the answer to a visit.
type Page struct {
	Name  string `grid:"name"            json:"name"`
	Total string `grid:"total"           json:"total"` // including shipping
	Order *Order `grid:"order,omitempty" json:"order,omitempty"`
	PID   int    `grid:"pid"             json:"pid"` // of the process that answered
}

// The unit's service and method, and their refusal.
var (
	Browse = processingunit.Service[Visit, Page]{Unit: "shop", Name: "visit"}
	Buy    = processingunit.Method[Order, Order]{Unit: "shop", Name: "buy"}

	ErrNoItem = processingunit.Refusal("no-item")
)

// Shipping asks a partner for the cost of shipping an item.
type Shipping func(ctx context.Context, item int) (decimal.Decimal, error)

// FlatRate stands in for a partner that takes 50 ms to answer.
func FlatRate(ctx context.Context, _ int) (decimal.Decimal, error) {
	select {
	case <-time.After(50 * time.Millisecond):
		return decimal.New(490, -2), nil
	case <-ctx.Done():
		return decimal.Zero, ctx.Err()
	}
}

type shop struct {
	unit      *processingunit.Unit
	shipping  Shipping
	catalogue *grid.View[Item]
	visits    *grid.Eventual[Counter]
	sales     *grid.Space[Counter]
	orders    *grid.Space[Order]
}

// New returns the unit. Four runs of 50 ms limit an instance to 80 visits a second, so that one small
// machine can show scaling. A real shop would leave Runs at its default.
func New(shipping Shipping) *processingunit.Unit {
	u := processingunit.NewWith("shop", processingunit.Config{Runs: 4, MethodsOnWorkers: true})
	s := &shop{
		unit: u, shipping: shipping,
		catalogue: processingunit.View[Item](u, "catalogue", grid.ViewOptions{}),
		visits:    processingunit.Eventual[Counter](u, "visits"),
		sales:     processingunit.Space[Counter](u, "sales"),
		orders:    processingunit.Space[Order](u, "orders"),
	}
	Browse.Handle(u, s.visit)
	Buy.Handle(u, s.buy)
	s.addScatters(u)
	s.addRoutes(u)
	return u
}

// visit runs on any instance. Only a purchase leaves the process.
func (s *shop) visit(ctx context.Context, v Visit) (Page, error) {
	item, err := s.catalogue.Read(ctx, v.Item)
	if errors.Is(err, grid.ErrNotFound) {
		return Page{}, ErrNoItem
	} else if err != nil {
		return Page{}, err
	}
	shipping, err := s.shipping(ctx, v.Item)
	if err != nil {
		return Page{}, err
	}
	page := Page{Name: item.Name, Total: item.Price.Add(shipping).StringFixed(2), PID: os.Getpid()}
	if v.Buyer != "" {
		order, err := Buy.CallOnce(ctx, s.unit.Grid(), processingunit.RequestID(ctx), Order{Item: v.Item, Buyer: v.Buyer, Total: page.Total})
		if err != nil {
			return Page{}, err
		}
		page.Order = &order
	}
	return page, s.visits.Change(ctx, v.Item, grid.Add("count", 1), grid.OrCreate())
}

// buy is one transaction, on a member or a worker.
func (s *shop) buy(_ context.Context, tx *grid.Tx, o Order) (Order, error) {
	sold, err := s.sales.In(tx).Change(o.Item, grid.Add("count", 1), grid.OrCreate())
	if err != nil {
		return o, err
	}
	o.Number = sold.Count
	return o, s.orders.In(tx).Write(o)
}
