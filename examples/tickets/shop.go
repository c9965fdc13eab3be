// Command tickets is a ticket shop: a buyer holds a seat for a while, and gets it if the bank
// has paid before the hold ends. Otherwise the money goes back.
package main

import (
	"context"
	"crypto/rand"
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
	State  string `grid:"state,index=by-state:2"` // free, held, paying or sold
	Order  string `grid:"order"`
}

// order is a request, and the job that comes of it. It lies beside the seats of its show.
type order struct {
	Show  string    `grid:"show,routing"`
	ID    string    `grid:"order,key"`
	Seat  int       `grid:"seat"`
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

	errSoldOut = processingunit.Refusal("sold-out")
	errNotHeld = processingunit.Refusal("not-held")
)

type shop struct {
	seats           *grid.Space[seat]
	holds, payments *grid.Space[order]
	tickets         *grid.Space[ticket]
}

func newShop(config processingunit.Config, charge func(context.Context, *processingunit.Job[order]) error) *processingunit.Unit {
	config.MethodsOnWorkers = true
	u := processingunit.NewWith("tickets", config)
	s := &shop{
		seats:    processingunit.Space[seat](u, "seats"),
		holds:    processingunit.Space[order](u, "holds"),
		payments: processingunit.Space[order](u, "payments"),
		tickets:  processingunit.Space[ticket](u, "tickets"),
	}
	openShow.Handle(u, s.open)
	holdSeat.Handle(u, s.hold)
	buySeat.Handle(u, s.buy)
	processingunit.Claim(u, s.holds, s.release, processingunit.WorkOptions{})
	processingunit.Claim(u, s.payments, processingunit.Steps(
		processingunit.Step[order]{Name: "charge", Do: charge, Undo: refund},
		processingunit.Step[order]{Name: "issue", Do: s.issue},
	), processingunit.WorkOptions{Workers: 16})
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
	return r, nil
}

// hold takes any free seat, and leaves the job of freeing it again.
func (s *shop) hold(_ context.Context, tx *grid.Tx, o order) (order, error) {
	free, err := s.seats.In(tx).First(grid.Template{"show": o.Show, "state": "free"})
	if errors.Is(err, grid.ErrNotFound) {
		return o, fmt.Errorf("%w: %s has no free seat", errSoldOut, o.Show)
	} else if err != nil {
		return o, err
	}
	o.ID, o.Seat, o.Until = rand.Text(), free.Number, time.Now().Add(*holdTime)
	free.State, free.Order = "held", o.ID
	return o, errors.Join(s.seats.In(tx).Write(free), s.holds.In(tx).Write(o))
}

// buy leaves the job of paying for a seat that is held.
func (s *shop) buy(_ context.Context, tx *grid.Tx, o order) (order, error) {
	if err := s.move(tx, o, "held", "paying"); err != nil {
		return o, err
	}
	return o, s.payments.In(tx).Write(o)
}

// issue sells the seat. If the hold has ended meanwhile it refuses, and the charge is undone.
func (s *shop) issue(ctx context.Context, job *processingunit.Job[order]) error {
	o := job.Value
	return job.Done(ctx, func(tx *grid.Tx) error {
		if err := s.move(tx, o, "paying", "sold"); err != nil {
			return err
		}
		return s.tickets.In(tx).Write(ticket{Order: o.ID, Show: o.Show, Seat: o.Seat})
	})
}

func (s *shop) move(tx *grid.Tx, o order, from, to string) error {
	_, err := s.seats.In(tx).Change(o.seatKey(), grid.If("order = ? and state = ?", o.ID, from), grid.Set("state", to))
	if errors.Is(err, grid.ErrUnmet) || errors.Is(err, grid.ErrNotFound) {
		return errNotHeld
	}
	return err
}

// release frees a seat that is not sold when its hold ends.
func (s *shop) release(ctx context.Context, job *processingunit.Job[order]) error {
	if left := time.Until(job.Value.Until); left > 0 {
		return job.Snooze(ctx, left)
	}
	return job.Done(ctx, func(tx *grid.Tx) error {
		_, err := s.seats.In(tx).Change(job.Value.seatKey(), grid.If("state != 'sold'"), grid.Set("state", "free"), grid.Set("order", ""))
		if errors.Is(err, grid.ErrUnmet) {
			return nil
		}
		return err
	})
}
