// Command tickets is a ticket shop: a buyer waits for a turn, holds a seat for a while, and gets it if the bank
// has paid before the hold ends. Otherwise the money goes back.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

var holdTime = flag.Duration("hold", 2*time.Minute, "how long a seat is held for its buyer")

// maxSeats is how many seats one request puts on sale.
const maxSeats = 1000

type show struct {
	Show  string `grid:"show,routing"`
	Seats int    `grid:"seats"`
}

type seat struct {
	Show   string `grid:"show,routing,index=by-state:1"`
	Number int    `grid:"number,key"`
	State  string `grid:"state,index,index=by-state:2"` // free, held, paying or sold
	Order  string `grid:"order"`
}

// order is a request, and the timer and the job that come of it. It lies beside the seats of its show.
type order struct {
	Show  string    `grid:"show,routing"`
	ID    string    `grid:"order,key"`
	Seat  int       `grid:"seat"`
	Buyer string    `grid:"buyer,omitempty"`
	Turn  string    `grid:"turn,omitempty"` // the buyer's ticket of the waiting room
	Card  string    `grid:"card,omitempty"`
	Until time.Time `grid:"until,omitempty"` // the end of the hold
}

func (o order) seatKey() grid.RoutedKey { return grid.RoutedKey{Routing: o.Show, Key: o.Seat} }

// ticket is found by its order alone, so it lies in any partition.
type ticket struct {
	Order string `grid:"order,key"`
	Show  string `grid:"show"`
	Seat  int    `grid:"seat"`
}

var (
	openShow = processingunit.Method[show, show]{Unit: "tickets", Name: "open"}
	holdSeat = processingunit.Method[order, order]{Unit: "tickets", Name: "hold"}
	buySeat  = processingunit.Method[order, order]{Unit: "tickets", Name: "buy"}
	freeSeat = processingunit.Method[order, bool]{Unit: "tickets", Name: "release"}

	errSoldOut = processingunit.Refusal("sold-out")
	errNotHeld = processingunit.Refusal("not-held")
)

type shop struct {
	seats    *grid.Space[seat]
	payments *grid.Space[order]
	tickets  *grid.Space[ticket]
	expiry   *processingunit.Timers[order]
	room     *processingunit.Room
}

func newShop(config processingunit.Config, charge func(context.Context, *processingunit.Job[order]) error) *processingunit.Unit {
	config.MethodsOnWorkers = true
	u := processingunit.NewWith("tickets", config)
	s := &shop{
		seats:    processingunit.Space[seat](u, "seats"),
		payments: processingunit.Space[order](u, "payments"),
		tickets:  processingunit.Space[ticket](u, "tickets"),
		expiry:   processingunit.Timer(u, freeSeat),
		room:     processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Login: login}),
	}
	openShow.Handle(u, s.open)
	holdSeat.Handle(u, s.hold)
	buySeat.Handle(u, s.buy)
	freeSeat.Handle(u, s.release)
	holdSeat.Route(u, "POST /hold", s.identify)
	buySeat.Route(u, "POST /buy", s.identify)
	processingunit.Claim(u, s.payments, processingunit.Steps(
		processingunit.Step[order]{Name: "charge", Do: charge, Undo: refund},
		processingunit.Step[order]{Name: "issue", Do: s.issue},
	), processingunit.WorkOptions{Workers: 16})
	processingunit.OnDead(u, s.payments, s.giveUp)
	return u
}

func (s *shop) open(_ context.Context, tx *grid.Tx, r show) (show, error) {
	if _, err := s.seats.In(tx).Read(grid.RoutedKey{Routing: r.Show, Key: 1}); err == nil || r.Seats < 1 || r.Seats > maxSeats {
		return r, processingunit.Refuse("a show opens once, with 1 to %d seats", maxSeats)
	}
	for n := 1; n <= r.Seats; n++ {
		if err := s.seats.In(tx).Write(seat{Show: r.Show, Number: n, State: "free"}); err != nil {
			return r, err
		}
	}
	return r, s.room.Open(tx)
}

// hold takes any free seat, and sets the timer that frees it again.
func (s *shop) hold(_ context.Context, tx *grid.Tx, o order) (order, error) {
	if o.Turn != "" { // the box office calls through the grid's ports, and does not queue
		if err := s.room.Spend(tx, o.Turn); err != nil {
			return o, err
		}
	}
	free, err := s.seats.In(tx).First(grid.Template{"state": "free", "show": o.Show})
	if errors.Is(err, grid.ErrNotFound) {
		return o, fmt.Errorf("%w: %s has no free seat", errSoldOut, o.Show)
	} else if err != nil {
		return o, err
	}
	o = order{Show: o.Show, ID: tx.NewUUID(), Seat: free.Number, Buyer: o.Buyer, Until: time.Now().Add(*holdTime)}
	free.State, free.Order = "held", o.ID
	return o, errors.Join(s.seats.In(tx).Write(free), s.expiry.Set(tx, o.ID, o.Until, o), s.closeIfSoldOut(tx, o.Show))
}

// closeIfSoldOut closes the waiting room if no show has a free seat. It looks at one show first, which is one partition.
func (s *shop) closeIfSoldOut(tx *grid.Tx, name string) error {
	for _, free := range []grid.Template{{"state": "free", "show": name}, {"state": "free"}} {
		if _, err := s.seats.In(tx).First(free); !errors.Is(err, grid.ErrNotFound) {
			return err
		}
	}
	return s.room.Close(tx, "Sold out. Seats that are not paid for return within minutes.")
}

// buy leaves the job of paying for a seat that is held.
func (s *shop) buy(_ context.Context, tx *grid.Tx, o order) (order, error) {
	if err := s.move(tx, o, "held", "paying"); err != nil {
		return o, err
	}
	o.Turn = ""
	return o, s.payments.In(tx).Write(o)
}

// issue sells the seat. If the hold has ended meanwhile it refuses, and the charge is undone.
func (s *shop) issue(ctx context.Context, job *processingunit.Job[order]) error {
	o := job.Value
	return job.Done(ctx, func(tx *grid.Tx) error {
		if err := s.move(tx, o, "paying", "sold"); err != nil {
			return err
		}
		_, err := s.expiry.Cancel(tx, o.ID)
		return errors.Join(err, s.tickets.In(tx).Write(ticket{Order: o.ID, Show: o.Show, Seat: o.Seat}))
	})
}

func (s *shop) move(tx *grid.Tx, o order, from, to string) error {
	_, err := s.seats.In(tx).Change(o.seatKey(), grid.If("order = ? and state = ?", o.ID, from), grid.Set("state", to))
	if errors.Is(err, grid.ErrUnmet) || errors.Is(err, grid.ErrNotFound) {
		return errNotHeld
	}
	return err
}

// release frees the seat of an order unless it is sold, and lets visitors in again.
func (s *shop) release(_ context.Context, tx *grid.Tx, o order) (freed bool, err error) {
	_, err = s.seats.In(tx).Change(o.seatKey(), grid.If("order = ? and state != 'sold'", o.ID), grid.Set("state", "free"), grid.Set("order", ""))
	if errors.Is(err, grid.ErrUnmet) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	_, err = s.expiry.Cancel(tx, o.ID)
	return true, errors.Join(err, s.room.Open(tx))
}

// giveUp frees the seat of a payment that has died. If the operator retries that, it ends with a refund.
func (s *shop) giveUp(ctx context.Context, tx *grid.Tx, payment processingunit.DeadJob[order]) error {
	_, err := s.release(ctx, tx, payment.Value)
	return err
}
