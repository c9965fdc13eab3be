package examples

import (
	"context"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The function of readers.md refunds the buyer of a rejected sale. The tests of the reader make such jobs from real conflicts.
func TestRefundOfRejectedSale(t *testing.T) {
	type Seat struct {
		Number int64  `grid:"number,key"`
		Status string `grid:"status"`
		Buyer  string `grid:"buyer"`
		Price  int64  `grid:"price"`
	}
	type Wallet struct {
		Owner string `grid:"owner,key"`
		Cents int64  `grid:"cents"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var wallets *grid.Space[Wallet]
		var seats *grid.Space[Seat]
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("sale")
			wallets, seats = processingunit.Space[Wallet](u, "wallets"), processingunit.Table[Seat](u, "seats", processingunit.Shared)
			processingunit.OnRejected(u, "seats", func(_ context.Context, tx *grid.Tx, r processingunit.Rejection) error {
				for _, w := range r.Writes {
					if w.Space != "seats" || w.After == nil {
						continue
					}
					var sold Seat
					if err := grid.Unmarshal(w.After, &sold); err != nil {
						return err
					}
					if sold.Status != "sold" {
						continue
					}
					if _, err := wallets.In(tx).Change(sold.Buyer, grid.Add("cents", sold.Price)); err != nil {
						return err
					}
				}
				return nil
			}, processingunit.WorkOptions{})
			return u
		})
		c.PauseTables()
		if err := c.Member(0).Transact(t.Context(), func(tx *grid.Tx) error {
			if err := wallets.In(tx).Write(Wallet{Owner: "ann"}); err != nil {
				return err
			}
			return seats.In(tx).Write(Seat{7, "sold", "ann", 4500})
		}); err != nil {
			t.Fatal(err)
		}
		c.Reject("seats", 7)
		c.Await("the refund", func() bool {
			w, err := wallets.Read(t.Context(), "ann")
			return err == nil && w.Cents == 4500
		})
	})
}
