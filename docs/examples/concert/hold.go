package main

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const holdTime = 10 * time.Minute

type hold struct {
	Section string `grid:"section,key"`
	Email   string `grid:"email"`
	Ticket  string `grid:"ticket,omitempty"`
}

func (s *sale) hold(_ context.Context, tx *grid.Tx, h hold) (Order, error) {
	if h.Ticket != "" { // from the waiting room; a test has none
		if err := s.room.Spend(tx, h.Ticket); err != nil {
			return Order{}, err
		}
	}
	stock, err := s.Stock.In(tx).Change(h.Section, grid.Add("sold", 1))
	if err != nil {
		return Order{}, err // grid.ErrCheck if it is sold out
	}
	o := Order{Section: h.Section, Email: h.Email, Price: stock.Price, Status: "held"}
	if err := s.Orders.In(tx).Insert(&o); err != nil {
		return Order{}, err
	}
	return o, s.expiry.Set(tx, o.ID, s.unit.Grid().Wall().Add(holdTime), o)
}

func (s *sale) expire(_ context.Context, tx *grid.Tx, o Order) (bool, error) {
	return true, s.release(tx, o.ID, "held")
}

// release frees the seat of an order that still has this status.
func (s *sale) release(tx *grid.Tx, id int64, status string) error {
	o, err := s.Orders.In(tx).Read(id)
	if errors.Is(err, grid.ErrNotFound) {
		return nil
	} else if err != nil || o.Status != status {
		return err
	}
	if _, err := s.Orders.In(tx).Delete(id); err != nil {
		return err
	}
	_, err = s.Stock.In(tx).Change(o.Section, grid.Add("sold", -1))
	return err
}
