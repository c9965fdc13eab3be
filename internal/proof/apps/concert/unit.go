package concert

import (
	"context"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "concert"

var (
	holdSeat   = processingunit.Method[hold, Order]{Unit: unitName, Name: "hold"}
	expireHold = processingunit.Method[Order, bool]{Unit: unitName, Name: "expire"}
	payOrder   = processingunit.Method[payment, Order]{Unit: unitName, Name: "pay"}
	countRows  = processingunit.Service[struct{}, map[string]int64]{Unit: unitName, Name: "count"}
)

type sale struct {
	*tables
	unit     *processingunit.Unit
	payments *grid.Space[payment]
	expiry   earlyTimers
	room     *processingunit.Room // nil, since no hold has a ticket
}

// earlyTimers sets each timer earlier than it is asked to, which shortens a hold without a change to the method.
type earlyTimers struct {
	timers *processingunit.Timers[Order]
	by     time.Duration
}

// Set is processingunit.Timers.Set.
func (t earlyTimers) Set(tx *grid.Tx, order int64, at time.Time, o Order) error {
	return t.timers.Set(tx, order, at.Add(-t.by), o)
}

func (v variant) unit() *processingunit.Unit { return v.sale().unit }

func (v variant) sale() *sale {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true})
	s := &sale{
		tables:   declareTables(u),
		unit:     u,
		payments: processingunit.Space[payment](u, "payments"),
		expiry:   earlyTimers{timers: processingunit.Timer(u, expireHold), by: holdTime - v.holdTime()},
	}
	if v.noSearch {
		holdSeat.Handle(u, s.holdWithoutSearch)
	} else {
		holdSeat.Handle(u, s.hold)
	}
	expireHold.Handle(u, s.expire)
	payOrder.Handle(u, s.pay)
	countRows.Handle(u, s.count)
	processingunit.Claim(u, s.payments, s.collect, processingunit.WorkOptions{FinalRefusals: true})
	processingunit.OnDead(u, s.payments, s.cancel)

	holdSeat.Route(u, "POST /holds", func(r *http.Request, h *hold) (user string, err error) {
		h.Ticket = ""
		h.Email, err = login(r)
		return h.Email, err
	})
	payOrder.Route(u, "POST /payments", func(r *http.Request, p *payment) (user string, err error) {
		p.Email, err = login(r)
		return p.Email, err
	})
	return s
}

// holdWithoutSearch is hold for a customer who is known to be new.
func (s *sale) holdWithoutSearch(_ context.Context, tx *grid.Tx, h hold) (Order, error) {
	seat, err := s.Seats.In(tx).Read(grid.Keys{h.Section, h.Number})
	if err != nil {
		return Order{}, err
	}
	customer := Customer{Email: h.Email}
	if err := s.Customers.In(tx).Insert(&customer); err != nil {
		return Order{}, err
	}
	o := Order{CustomerID: customer.ID, Section: seat.Section, Number: seat.Number, Price: seat.Price, Status: "held"}
	if err := s.Orders.In(tx).Insert(&o); err != nil {
		return Order{}, err
	}
	return o, s.expiry.Set(tx, o.ID, s.unit.Grid().Wall().Add(holdTime), o)
}

// count returns the number of entries in each space, as the guide's service does. No benchmark calls it.
func (s *sale) count(ctx context.Context, _ struct{}) (counts map[string]int64, err error) {
	counts = map[string]int64{}
	for name, count := range s.counters() {
		if counts[name], err = count(ctx, nil); err != nil {
			return nil, err
		}
	}
	return counts, nil
}

// login believes any visitor.
func login(r *http.Request) (email string, err error) {
	if email := r.Header.Get("From"); email != "" {
		return email, nil
	}
	return "", processingunit.Refusal("log-in")
}
