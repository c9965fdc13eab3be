// Command room sells the seats of one show behind a waiting room.
package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type show struct {
	Name string `grid:"name,key"`
	Left int    `grid:"left"`
}

type order struct {
	Show   string `grid:"show,key"`
	Ticket string `grid:"ticket"`
}

var buy = processingunit.Method[order, int]{Unit: "shop", Name: "buy"}

func main() {
	u := processingunit.New("shop")
	shows := processingunit.Space[show](u, "shows")
	sale := processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{})

	buy.Route(u, "POST /buy", func(r *http.Request, o *order) (user string, err error) {
		o.Ticket = sale.Ticket(r)
		return "", nil
	})
	buy.Handle(u, func(_ context.Context, tx *grid.Tx, o order) (seat int, err error) {
		if err := sale.Spend(tx, o.Ticket); err != nil {
			return 0, err // the refusal ticket-spent or ticket-invalid
		}
		s, err := shows.In(tx).Change(o.Show, grid.Add("left", -1).Min(0))
		if err == nil && s.Left == 0 {
			err = sale.Close(tx, "Sold out.")
		}
		return s.Left + 1, err
	})

	u.OnReady(func(ctx context.Context) error {
		if _, err := shows.Write(ctx, show{Name: "gala", Left: 100}, grid.IfAbsent()); !errors.Is(err, grid.ErrExists) {
			return err
		}
		return nil
	})
	member.Main(u)
}
