package main

import (
	"context"
	"errors"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// packingTime is how long after its purchase an order is packed.
	packingTime = 2 * time.Second
	// maxParcel is the most items that the carrier takes.
	maxParcel = 100
)

// Product is a row of the table products. The tags name the columns, and the key.
type Product struct {
	SKU   string          `grid:"sku,key"`
	Name  string          `grid:"name"`
	Price decimal.Decimal `grid:"price,decimal=12:2"`
}

// Purchase is the request of the method order. Calls with the same key queue together if they contend.
type Purchase struct {
	ID    string `grid:"id,key"`
	SKU   string `grid:"sku"`
	Count int    `grid:"count"`
	// Coupon takes a tenth off the price, for one order. A real shop would also look it up.
	Coupon *string `grid:"coupon"`
	// Ticket is a visitor's turn in the waiting room. Callers at the grid's own ports need none.
	Ticket string `grid:"ticket,omitempty"`
}

// Order is a row of the table orders. The tags repeat its constraints, for tests and for runs without a database.
type Order struct {
	ID     string          `grid:"id,key"`
	SKU    string          `grid:"sku,references=products"`
	Count  int             `grid:"count"`
	Coupon *string         `grid:"coupon,unique"`
	Total  decimal.Decimal `grid:"total,decimal=12:2"`
	Status string          `grid:"status"`
	Placed time.Time       `grid:"placed"`
}

// Shipment is the request of the method pack, and then a job. It has the key of its order.
type Shipment struct {
	Order string `grid:"order,key"`
	Count int    `grid:"count"`
}

var (
	placeOrder = processingunit.Method[Purchase, Order]{
		Unit: unitName, Name: "order", Refusals: processingunit.Refusals(errNoProduct, errBadCount, errDuplicate),
	}
	packOrder = processingunit.Method[Shipment, Order]{Unit: unitName, Name: "pack"}

	errNoProduct = processingunit.Refusal("no-product")
	errBadCount  = processingunit.Refusal("bad-count")
	errDuplicate = processingunit.Refusal("duplicate")
	errTooHeavy  = processingunit.Refusal("too-heavy")
)

type shop struct {
	products  *grid.View[Product] // a copy in the memory of every process
	orders    *grid.Space[Order]
	shipments *grid.Space[Shipment]
	packing   *processingunit.Timers[Shipment]
	room      *processingunit.Room
}

// place is a method: one transaction, on a member or a worker. It may be run again after a conflict, so it
// changes nothing except through tx.
func (s *shop) place(ctx context.Context, tx *grid.Tx, p Purchase) (Order, error) {
	if p.Count < 1 {
		return Order{}, errBadCount
	}
	product, err := s.products.Read(ctx, p.SKU)
	if errors.Is(err, grid.ErrNotFound) {
		return Order{}, errNoProduct
	} else if err != nil {
		return Order{}, err
	}
	if _, err := s.orders.In(tx).Read(p.ID); err == nil {
		return Order{}, errDuplicate
	} else if !errors.Is(err, grid.ErrNotFound) {
		return Order{}, err
	}
	if p.Ticket != "" { // one turn buys once
		if err := s.room.Spend(tx, p.Ticket); err != nil {
			return Order{}, err
		}
	}
	total := product.Price.Mul(decimal.NewFromInt(int64(p.Count)))
	if p.Coupon != nil {
		total = total.Sub(total.Shift(-1)).Round(2)
	}
	o := Order{ID: p.ID, SKU: p.SKU, Count: p.Count, Coupon: p.Coupon, Total: total, Status: "placed", Placed: time.Now()}
	return o, errors.Join(s.orders.In(tx).Write(o), s.packing.Set(tx, o.ID, o.Placed.Add(packingTime), Shipment{Order: o.ID, Count: o.Count}))
}

// pack is a method too. The timer that place has set calls it, exactly once. Its job waits until the order is in its table, so
// nothing is shipped for one that the database refuses. Write a payment in the same way.
func (s *shop) pack(_ context.Context, tx *grid.Tx, shipment Shipment) (Order, error) {
	if err := s.shipments.In(tx).WriteAfterStored(shipment); err != nil {
		return Order{}, err
	}
	return s.orders.In(tx).Change(shipment.Order, grid.Set("status", "packed"))
}

// ship is a job: it runs in any process, and is retried after an error. Call other systems here, such as a carrier.
func (s *shop) ship(ctx context.Context, job *processingunit.Job[Shipment]) error {
	if job.Value.Count > maxParcel {
		return errTooHeavy
	}
	return job.Done(ctx, func(tx *grid.Tx) error {
		_, err := s.orders.In(tx).Change(job.Value.Order, grid.Set("status", "shipped"))
		return err
	})
}

// cancel gets each shipment that was refused, or has run out of attempts.
func (s *shop) cancel(_ context.Context, tx *grid.Tx, dead processingunit.DeadJob[Shipment]) error {
	_, err := s.orders.In(tx).Change(dead.Value.Order, grid.Set("status", "cancelled"))
	return err
}

// addSampleProducts fills the space products if it is empty, unless a database owns it.
func (s *shop) addSampleProducts(ctx context.Context) error {
	if n, err := s.products.Count(ctx, nil); err != nil || n > 0 {
		return err
	}
	for _, p := range []Product{
		{SKU: "tea", Name: "Green tea", Price: decimal.RequireFromString("4.95")},
		{SKU: "mug", Name: "Mug", Price: decimal.RequireFromString("12.50")},
	} {
		if _, err := s.products.Space().Write(ctx, p); err != nil && !errors.Is(err, grid.ErrReadOnly) {
			return err
		}
	}
	return nil
}
