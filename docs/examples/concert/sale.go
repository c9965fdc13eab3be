package main

import (
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

var (
	errLogIn = processingunit.Refusal("log-in")

	holdSeat = processingunit.Method[hold, Order]{
		Unit: unitName, Name: "hold", Refusals: processingunit.Refusals(grid.ErrCheck, grid.ErrNotFound).WithLogin(errLogIn),
	}
	expireHold = processingunit.Method[Order, bool]{Unit: unitName, Name: "expire"}
	payOrder   = processingunit.Method[payment, Order]{
		Unit: unitName, Name: "pay", Refusals: processingunit.Refusals(grid.ErrUnmet, grid.ErrNotFound).WithLogin(errLogIn),
	}
)

type sale struct {
	*tables
	unit     *processingunit.Unit
	payments *grid.Space[payment]
	expiry   *processingunit.Timers[Order]
	room     *processingunit.Room
}

func addSale(u *processingunit.Unit, t *tables) {
	s := &sale{
		tables:   t,
		unit:     u,
		payments: processingunit.Space[payment](u, "payments"),
		expiry:   processingunit.Timer(u, expireHold),
		room:     processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Routes: []string{"POST /holds"}}),
	}
	holdSeat.Handle(u, s.hold)
	expireHold.Handle(u, s.expire)
	payOrder.Handle(u, s.pay)
	processingunit.Claim(u, s.payments, s.collect, processingunit.WorkOptions{FinalRefusals: true})
	processingunit.OnDead(u, s.payments, s.cancel)
	processingunit.OnRejected(u, "stock", apologize, processingunit.WorkOptions{})

	holdSeat.Route(u, "POST /holds", func(r *http.Request, h *hold) (user string, err error) {
		h.Ticket = s.room.Ticket(r)
		h.Email, err = login(r)
		return h.Email, err
	})
	payOrder.Route(u, "POST /payments", func(r *http.Request, p *payment) (user string, err error) {
		p.Email, err = login(r)
		return p.Email, err
	})
}

// login believes any visitor. Replace it with a check of your session cookie.
func login(r *http.Request) (email string, err error) {
	if email := r.Header.Get("From"); email != "" {
		return email, nil
	}
	return "", errLogIn
}
