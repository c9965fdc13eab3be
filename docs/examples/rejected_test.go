package examples

import (
	"context"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The function of readers.md refunds the buyer of a rejected sale. The tests of the reader make such jobs from real conflicts.
func TestRefundOfRejectedSale(t *testing.T) {
	type Seat struct {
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
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("sale")
			wallets = processingunit.Space[Wallet](u, "wallets")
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
		sold, err := grid.Marshal(Seat{"sold", "ann", 4500})
		if err != nil {
			t.Fatal(err)
		}
		job := rejected.Job{Reason: "blocked", Writes: []rejected.Write{{Space: "seats", Key: []byte("7"), After: sold}}}
		if err := c.Member(0).Transact(t.Context(), func(tx *grid.Tx) error {
			if err := wallets.In(tx).Write(Wallet{Owner: "ann"}); err != nil {
				return err
			}
			return tx.Write("seats-rejected", grid.Entry{Key: []byte("1"), Kind: grid.Fields, Value: job.Encode()})
		}); err != nil {
			t.Fatal(err)
		}
		c.Await("the refund", func() bool {
			w, err := wallets.Read(t.Context(), "ann")
			return err == nil && w.Cents == 4500
		})
	})
}
