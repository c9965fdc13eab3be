package tpcc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "tpcc"

// The routes of both implementations.
const (
	orderRoute    = "POST /orders"
	paymentRoute  = "POST /payments"
	statusRoute   = "GET /order-status"
	deliveryRoute = "POST /deliveries"
	levelRoute    = "GET /stock-level"
)

func unit() *processingunit.Unit { return unitWith(declareTables) }

func unitWith(declare func(*processingunit.Unit) *tables) *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true})
	t := declare(u)
	addMethod(u, "order", orderRoute, t.placeOrder)
	addMethod(u, "pay", paymentRoute, t.pay)
	addMethod(u, "status", statusRoute, t.orderStatus)
	addMethod(u, "deliver", deliveryRoute, t.deliver)
	addMethod(u, "level", levelRoute, t.stockLevel)
	return u
}

func addMethod[Request, Response any](u *processingunit.Unit, name, route string, serve func(context.Context, *grid.Tx, Request) (Response, error)) {
	m := processingunit.Method[Request, Response]{Unit: unitName, Name: name}
	m.Handle(u, serve)
	m.Route(u, route, nil)
}

// now has the precision of PostgreSQL's timestamps.
func (t *tables) now() time.Time { return t.unit.Grid().Wall().Truncate(time.Microsecond) }

func (t *tables) placeOrder(_ context.Context, tx *grid.Tx, r orderRequest) (answer orderResponse, err error) {
	w, err := t.warehouses.In(tx).Read(r.Warehouse)
	if err != nil {
		return answer, err
	}
	d, err := t.districts.change(tx, grid.Keys{w.ID, r.District}, grid.Add("next_order", 1))
	if err != nil {
		return answer, err
	}
	c, err := t.customers.read(tx, grid.Keys{w.ID, d.ID, r.Customer})
	if err != nil {
		return answer, err
	}
	o := order{W: w.ID, D: d.ID, ID: d.NextOrder - 1, Customer: c.ID, Entered: t.now(), AllLocal: r.allLocal()}
	for _, wanted := range r.Lines {
		o.Lines++
		sold, err := t.addLine(tx, &o, wanted)
		if err != nil {
			return answer, err
		}
		answer.Lines = append(answer.Lines, sold)
	}
	if err := t.orders.write(tx, o); err != nil {
		return answer, err
	}
	answer.Order, answer.Total = o.ID, totalOf(answer.Lines, c.Discount, w.Tax.Add(d.Tax))
	return answer, t.newOrders.write(tx, newOrder{W: o.W, D: o.D, Order: o.ID})
}

// addLine takes an item from the stock, and writes the last line of an order.
func (t *tables) addLine(tx *grid.Tx, o *order, wanted wantedLine) (sold soldLine, err error) {
	it, err := t.items.In(tx).Read(wanted.Item)
	if errors.Is(err, grid.ErrNotFound) {
		return sold, processingunit.Refusal(unknownItem)
	} else if err != nil {
		return sold, err
	}
	s, err := t.stock.read(tx, grid.Keys{wanted.Supplier, it.ID})
	if err != nil {
		return sold, err
	}
	if s.Quantity -= wanted.Quantity; s.Quantity < restockBelow {
		s.Quantity += restockBy
	}
	s.YTD, s.Orders = s.YTD+wanted.Quantity, s.Orders+1
	if s.W != o.W {
		s.RemoteOrders++
	}
	if err := t.stock.write(tx, s); err != nil {
		return sold, err
	}
	sold = soldLine{
		Name: it.Name, Stock: s.Quantity, Amount: it.Price.Mul(decimal.NewFromInt32(wanted.Quantity)),
		Brand: strings.Contains(it.Data, "ORIGINAL") && strings.Contains(s.Data, "ORIGINAL"),
	}
	return sold, t.lines.write(tx, orderLine{
		W: o.W, D: o.D, Order: o.ID, Number: o.Lines, Item: it.ID, Supplier: s.W, Quantity: wanted.Quantity, Amount: sold.Amount,
		DistInfo: s.DistInfo[(o.D-1)*distInfoLength:][:distInfoLength],
	})
}

func (t *tables) pay(_ context.Context, tx *grid.Tx, r paymentRequest) (answer paymentResponse, err error) {
	w, err := t.warehouses.In(tx).Change(r.Warehouse, grid.AddDecimal("ytd", r.Amount))
	if err != nil {
		return answer, err
	}
	d, err := t.districts.change(tx, grid.Keys{w.ID, r.District}, grid.AddDecimal("ytd", r.Amount))
	if err != nil {
		return answer, err
	}
	c, err := t.findCustomer(tx, r.Home, r.HomeDistrict, r.Customer, r.Last)
	if err != nil {
		return answer, err
	}
	c.Balance, c.YTDPayment, c.Payments = c.Balance.Sub(r.Amount), c.YTDPayment.Add(r.Amount), c.Payments+1
	if c.Credit == "BC" {
		c.Data = fmt.Sprintf("%d %d %d %d %d %s %s", c.ID, c.D, c.W, d.ID, w.ID, r.Amount, c.Data)
		c.Data = c.Data[:min(len(c.Data), customerDataMax)]
	}
	if err := t.customers.write(tx, c); err != nil {
		return answer, err
	}
	h := history{CustomerW: c.W, CustomerD: c.D, Customer: c.ID, W: w.ID, D: d.ID, Paid: t.now(), Amount: r.Amount, Data: w.Name + "    " + d.Name}
	return paymentResponse{Customer: c.ID, Last: c.Last, Address: c.Address, Balance: c.Balance}, t.history.insert(tx, h)
}

// findCustomer reads a customer by id. Without one, it takes the middle one of those with a last name, by their first names.
func (t *tables) findCustomer(tx *grid.Tx, w, d, id int32, last string) (customer, error) {
	if id != 0 {
		return t.customers.read(tx, grid.Keys{w, d, id})
	}
	named, err := t.customers.query(tx, grid.Template{"w": w, "d": d, "last": last})
	if err != nil {
		return customer{}, err
	} else if len(named) == 0 {
		return customer{}, grid.ErrNotFound
	}
	slices.SortFunc(named, func(a, b customer) int { return strings.Compare(a.First, b.First) })
	return named[(len(named)-1)/2], nil
}

func (t *tables) orderStatus(_ context.Context, tx *grid.Tx, r statusRequest) (answer statusResponse, err error) {
	c, err := t.findCustomer(tx, r.Warehouse, r.District, r.Customer, r.Last)
	if err != nil {
		return answer, err
	}
	latest, err := t.orders.queryWith(tx, grid.Template{"w": c.W, "d": c.D, "customer": c.ID}, grid.QueryOptions{OrderBy: "-id", Limit: 1})
	if err != nil {
		return answer, err
	} else if len(latest) == 0 {
		return answer, grid.ErrNotFound
	}
	o := latest[0]
	answer = statusResponse{Balance: c.Balance, Order: o.ID, Carrier: o.Carrier}
	lines, err := t.appendLines(tx, nil, o)
	for _, l := range lines {
		answer.Lines = append(answer.Lines, lineStatus{Item: l.Item, Quantity: l.Quantity, Amount: l.Amount, Delivered: l.Delivered})
	}
	return answer, err
}

// appendLines reads an order's lines by their keys, which is cheaper than a search.
func (t *tables) appendLines(tx *grid.Tx, lines []orderLine, o order) ([]orderLine, error) {
	for n := range o.Lines {
		l, err := t.lines.read(tx, grid.Keys{o.W, o.D, o.ID, n + 1})
		if err != nil {
			return nil, err
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// deliver delivers the oldest new order of each district that has one.
func (t *tables) deliver(_ context.Context, tx *grid.Tx, r deliveryRequest) (answer deliveryResponse, err error) {
	for d := 1; d <= districts; d++ {
		oldest, err := t.newOrders.queryWith(tx, grid.Template{"w": r.Warehouse, "d": d}, grid.QueryOptions{OrderBy: "order_id", Limit: 1})
		if err == nil && len(oldest) > 0 {
			answer.Delivered++
			err = t.deliverOrder(tx, oldest[0], r.Carrier)
		}
		if err != nil {
			return answer, err
		}
	}
	return answer, nil
}

func (t *tables) deliverOrder(tx *grid.Tx, waiting newOrder, carrier int32) error {
	key := grid.Keys{waiting.W, waiting.D, waiting.Order}
	if _, err := t.newOrders.remove(tx, key); err != nil {
		return err
	}
	o, err := t.orders.change(tx, key, grid.Set("carrier", carrier))
	if err != nil {
		return err
	}
	var sum decimal.Decimal
	delivered := grid.Set("delivered", t.now())
	for n := range o.Lines {
		l, err := t.lines.change(tx, grid.Keys{o.W, o.D, o.ID, n + 1}, delivered)
		if err != nil {
			return err
		}
		sum = sum.Add(l.Amount)
	}
	_, err = t.customers.change(tx, grid.Keys{o.W, o.D, o.Customer}, grid.AddDecimal("balance", sum), grid.Add("deliveries", 1))
	return err
}

// stockLevel counts the items of a district's recent orders whose stock is below a threshold.
func (t *tables) stockLevel(_ context.Context, tx *grid.Tx, r levelRequest) (answer levelResponse, err error) {
	d, err := t.districts.read(tx, grid.Keys{r.Warehouse, r.District})
	if err != nil {
		return answer, err
	}
	// An index serves a range only in its last field, so a search for these orders' lines would scan the table.
	var lines []orderLine
	for id := d.NextOrder - recentOrders; id < d.NextOrder; id++ {
		o, err := t.orders.read(tx, grid.Keys{d.W, d.ID, id})
		if err == nil {
			lines, err = t.appendLines(tx, lines, o)
		}
		if err != nil {
			return answer, err
		}
	}
	seen := map[int32]bool{}
	for _, l := range lines {
		if seen[l.Item] {
			continue
		}
		seen[l.Item] = true
		s, err := t.stock.read(tx, grid.Keys{d.W, l.Item})
		if err != nil {
			return answer, err
		}
		if s.Quantity < r.Threshold {
			answer.Low++
		}
	}
	return answer, nil
}
