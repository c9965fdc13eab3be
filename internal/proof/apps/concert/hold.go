package concert

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const holdTime = 10 * time.Minute

type hold struct {
	Section string `grid:"section,key"`
	Number  int32  `grid:"number,key"`
	Email   string `grid:"email"`
	Ticket  string `grid:"ticket,omitempty"`
}

func (s *sale) hold(_ context.Context, tx *grid.Tx, h hold) (Order, error) {
	if h.Ticket != "" { // a call at the grid's own ports has none
		if err := s.room.Spend(tx, h.Ticket); err != nil {
			return Order{}, err
		}
	}
	seat, err := s.Seats.In(tx).Read(grid.Keys{h.Section, h.Number})
	if err != nil {
		return Order{}, err
	}
	customer, err := s.Customers.In(tx).First(grid.Template{"email": h.Email})
	if errors.Is(err, grid.ErrNotFound) {
		customer = Customer{Email: h.Email}
		err = s.Customers.In(tx).Insert(&customer)
	}
	if err != nil {
		return Order{}, err
	}
	o := Order{CustomerID: customer.ID, Section: seat.Section, Number: seat.Number, Price: seat.Price, Status: "held"}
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
	} else if err == nil && o.Status == status {
		_, err = s.Orders.In(tx).Delete(id)
	}
	return err
}
