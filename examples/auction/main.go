// Command auction is an auction house: bids are requests, a schedule closes the lots whose time
// has come, and a watch writes the winner's invoice.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type offer struct {
	Lot     string `grid:"lot,routing"`
	Seconds int    `grid:"seconds"` // until it closes
}

type lot struct {
	ID     string    `grid:"lot,key"`
	Closed bool      `grid:"closed,index=due:1"`
	Closes time.Time `grid:"closes,index=due:2,ordered"`
	Bids   int       `grid:"bids"`
	Bidder string    `grid:"bidder"`
	Price  int       `grid:"price"`
}

// bid is a request and, with its number, a line of the lot's history.
type bid struct {
	Lot    string `grid:"lot,routing"`
	Number int    `grid:"number,key"`
	Bidder string `grid:"bidder"`
	Price  int    `grid:"price"`
}

type invoice struct {
	Lot    string `grid:"lot,key"`
	Bidder string `grid:"bidder"`
	Price  int    `grid:"price"`
}

var (
	openLot  = processingunit.Method[offer, lot]{Unit: "auction", Name: "open"}
	placeBid = processingunit.Method[bid, bid]{Unit: "auction", Name: "bid"}

	errTooLow = processingunit.Refusal("too-low")
	errClosed = processingunit.Refusal("closed")
)

type house struct {
	lots     *grid.Space[lot]
	bids     *grid.Space[bid]
	invoices *grid.Space[invoice]
}

func main() { member.Main(newHouse()) }

func newHouse() *processingunit.Unit {
	u := processingunit.NewWith("auction", processingunit.Config{MethodsOnWorkers: true})
	h := &house{
		lots:     processingunit.Space[lot](u, "lots"),
		bids:     processingunit.Space[bid](u, "bids"),
		invoices: processingunit.Space[invoice](u, "invoices"),
	}
	openLot.Handle(u, h.open)
	placeBid.Handle(u, h.bid)
	processingunit.Every(u, "close", "@every 1s", h.closeDue, processingunit.WorkOptions{})
	processingunit.Watch(u, "bill", h.lots, h.bill, processingunit.WorkOptions{})
	return u
}

func (h *house) open(_ context.Context, tx *grid.Tx, o offer) (lot, error) {
	if l, err := h.lots.In(tx).Read(o.Lot); err == nil {
		return l, processingunit.Refuse("there is a lot %s already", o.Lot)
	}
	l := lot{ID: o.Lot, Closes: time.Now().Add(time.Duration(o.Seconds) * time.Second)}
	return l, h.lots.In(tx).Write(l)
}

func (h *house) bid(_ context.Context, tx *grid.Tx, b bid) (bid, error) {
	l, err := h.lots.In(tx).Read(b.Lot)
	switch {
	case err != nil:
		return b, err
	case l.Closed || time.Now().After(l.Closes):
		return b, errClosed
	case b.Price <= l.Price:
		return b, fmt.Errorf("%w: the lot stands at %d", errTooLow, l.Price)
	}
	l.Bids, l.Bidder, l.Price = l.Bids+1, b.Bidder, b.Price
	b.Number = l.Bids
	return b, errors.Join(h.lots.In(tx).Write(l), h.bids.In(tx).Write(b))
}

// closeDue makes the end of a lot final, whatever the clock of its next leader says.
func (h *house) closeDue(ctx context.Context, _ *processingunit.Job[processingunit.Tick]) error {
	for {
		_, err := h.lots.ChangeMatch(ctx, grid.Where("closed = false and closes <= ?", time.Now()), 100, grid.Set("closed", true))
		if errors.Is(err, grid.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// bill may hear of a closed lot more than once. The key of the invoice makes it one.
func (h *house) bill(ctx context.Context, change processingunit.Change[lot]) error {
	l := change.Value
	if !l.Closed || l.Bids == 0 {
		return nil
	}
	_, err := h.invoices.Write(ctx, invoice{Lot: l.ID, Bidder: l.Bidder, Price: l.Price}, grid.IfAbsent())
	if errors.Is(err, grid.ErrExists) {
		return nil
	}
	return err
}
