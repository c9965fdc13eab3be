package main

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

type payment struct {
	Order int64  `grid:"order,key"`
	Token string `grid:"token"` // the provider's token for the card
	Email string `grid:"email"`
}

func (s *sale) pay(_ context.Context, tx *grid.Tx, p payment) (Order, error) {
	o, err := s.Orders.In(tx).Change(p.Order, grid.If("status = 'held' and email = ?", p.Email), grid.Set("status", "paying"))
	if err != nil {
		return Order{}, err
	}
	return o, s.payments.In(tx).WriteAfterStored(p)
}

func (s *sale) collect(ctx context.Context, job *processingunit.Job[payment]) error {
	o, err := s.Orders.Read(ctx, job.Value.Order)
	if err != nil {
		return err
	}
	accepted, err := charge(job.ID(), job.Value.Token, o)
	if err != nil {
		return err
	}
	return job.Done(ctx, func(tx *grid.Tx) error {
		if !accepted {
			return s.release(tx, o.ID, "paying")
		}
		_, err := s.Orders.In(tx).Change(o.ID, grid.Set("status", "paid"))
		return err
	})
}

func (s *sale) cancel(_ context.Context, tx *grid.Tx, dead processingunit.DeadJob[payment]) error {
	return s.release(tx, dead.Value.Order, "paying")
}
