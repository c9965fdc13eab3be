package shop

import (
	"context"
	"net/http"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "shop"

var placeOrder = processingunit.Method[cart, order]{Unit: unitName, Name: "order"}

// cart is the request. Its key is what the customers compete for.
type cart struct {
	Offer    int32   `grid:"offer,key"`
	Others   []int32 `grid:"others"`
	Customer string  `grid:"customer"`
}

func (c cart) items() []int32 { return append([]int32{c.Offer}, c.Others...) }

type item struct {
	ID    int32           `grid:"id,key"`
	Price decimal.Decimal `grid:"price,decimal=8:2"`
}

type stock struct {
	ItemID    int32 `grid:"item_id,key"`
	Remaining int64 `grid:"remaining"`
}

type order struct {
	ID       int64           `grid:"id,key,auto"        json:"id"`
	Customer string          `grid:"customer"           json:"customer"`
	Total    decimal.Decimal `grid:"total,decimal=10:2" json:"total"`
}

type orderLine struct {
	OrderID int64           `grid:"order_id,key"`
	No      int32           `grid:"line_no,key"`
	ItemID  int32           `grid:"item_id"`
	Price   decimal.Decimal `grid:"price,decimal=8:2"`
}

type tables struct {
	items  *grid.Space[item]
	stock  *grid.Space[stock]
	orders *grid.Space[order]
	lines  *grid.Space[orderLine]
}

func unit() *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true})
	t := &tables{
		items:  processingunit.Table[item](u, "items", processingunit.DatabaseOwns),
		stock:  processingunit.Table[stock](u, "stock", processingunit.GridOwns),
		orders: processingunit.Table[order](u, "orders", processingunit.GridOwns),
		lines:  processingunit.Table[orderLine](u, "order_lines", processingunit.GridOwns),
	}
	placeOrder.Handle(u, t.place)
	placeOrder.Route(u, "POST /orders", func(r *http.Request, c *cart) (user string, err error) {
		c.Customer = r.Header.Get("From")
		return c.Customer, nil
	})
	return u
}

// place makes an order. The check constraint of the stock refuses an item that is sold out.
func (t *tables) place(_ context.Context, tx *grid.Tx, c cart) (order, error) {
	earlier, err := t.orders.In(tx).Query(grid.Template{"customer": c.Customer})
	if err != nil {
		return order{}, err
	}
	if len(earlier) >= orderLimit {
		return order{}, processingunit.Refusal(overLimit)
	}
	o := order{Customer: c.Customer}
	var lines []orderLine
	for _, id := range c.items() {
		it, err := t.items.In(tx).Read(id)
		if err != nil {
			return order{}, err
		}
		if _, err := t.stock.In(tx).Change(id, grid.Add("remaining", -1)); err != nil {
			return order{}, err
		}
		o.Total, lines = o.Total.Add(it.Price), append(lines, orderLine{ItemID: id, Price: it.Price})
	}
	if err := t.orders.In(tx).Insert(&o); err != nil {
		return order{}, err
	}
	for i, line := range lines {
		line.OrderID, line.No = o.ID, int32(i+1)
		if err := t.lines.In(tx).Write(line); err != nil {
			return order{}, err
		}
	}
	return o, nil
}
