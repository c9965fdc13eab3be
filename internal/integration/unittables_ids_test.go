package integration_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type tally struct {
	Name string `grid:"name,key"`
	Sold int    `grid:"sold"`
}

// An insert that draws its id into a table that is loaded on a miss asks nobody for that row, so sales go on without the
// database: plain ones, contended transactions, and methods.
func TestADrawnIDNeedsNoLookup(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 2} {
		t.Run(strconv.Itoa(groups), func(t *testing.T) {
			t.Parallel()
			server := postgrestest.Start(t, shared.Settings...)
			t.Cleanup(func() { must(t, server.Close()) })
			s, ctx, u := newSite(t, server), t.Context(), processingunit.New("shop")
			s.config.Groups = groups
			orders := processingunit.TableWith[order](u, "orders", processingunit.GridOwns, processingunit.TableOptions{OnMiss: true})
			tallies := processingunit.Space[tally](u, "tallies")
			sell := func(tx *grid.Tx) error {
				x, err := tallies.In(tx).Read("tea")
				if err != nil {
					return err
				}
				x.Sold++
				return errors.Join(tallies.In(tx).Write(x), orders.In(tx).Insert(&order{Buyer: "bob"}))
			}
			method := processingunit.Method[tally, bool]{Unit: "shop", Name: "sell"}
			method.Handle(u, func(_ context.Context, tx *grid.Tx, _ tally) (bool, error) { return true, sell(tx) })
			g := s.open()
			must(t, u.Deploy(ctx, g))
			_, err := tallies.Write(ctx, tally{Name: "tea"})
			must(t, errors.Join(err, g.WaitReader(ctx, "shop"), server.Stop()))

			var buyers sync.WaitGroup
			for range 20 {
				buyers.Go(func() {
					_, plain := orders.Insert(ctx, &order{Buyer: "bob"})
					_, called := method.Call(ctx, g, tally{Name: "tea"})
					if err := errors.Join(plain, called, g.Transact(ctx, sell)); err != nil {
						t.Error(err)
					}
				})
			}
			buyers.Wait()
			if _, err := orders.Insert(ctx, &order{ID: 1, Buyer: "cem"}); !errors.Is(err, grid.ErrUnavailable) {
				t.Errorf("an insert with a given id: %v", err)
			}
			must(t, server.Restart())
			must(t, g.FlushSink(ctx, "shop"))
			if got := s.sql("SELECT count(*) FROM orders WHERE buyer = 'bob'"); got != "60" {
				t.Errorf("the table has %s of 60 orders", got)
			}
		})
	}
}

// If SQL has taken an id of a member's block all the same, the sink does not overwrite that row.
func TestADrawnIDOverwritesNoRow(t *testing.T) {
	t.Parallel()
	s, ctx, u := newSite(t, shared.Server(t)), t.Context(), processingunit.New("shop")
	orders := processingunit.TableWith[order](u, "orders", processingunit.GridOwns, processingunit.TableOptions{OnMiss: true})
	g := s.open()
	must(t, u.Deploy(ctx, g))
	_, err := orders.NextID(ctx)
	must(t, err)
	s.sql("INSERT INTO orders OVERRIDING SYSTEM VALUE SELECT generate_series(2, 60), 'sql'")
	_, err = orders.Insert(ctx, &order{Buyer: "bob"})
	must(t, errors.Join(err, g.Transact(ctx, func(tx *grid.Tx) error { return orders.In(tx).Insert(&order{Buyer: "cem"}) })))
	s.await("two dead letters", func() bool { return s.sql("SELECT count(*) FROM spacegrid.dead_letter") == "2" })
	if got := s.sql("SELECT count(*) FROM orders WHERE buyer = 'sql'"); got != "59" {
		t.Errorf("%s of the 59 rows are left", got)
	}
}

// After a setval, a member gives out no more ids of the block that it had, since SQL may get those.
func TestIDBlocksEndAfterASetval(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	g := s.open()
	u, orders := only[order]("orders", processingunit.Shared)
	must(t, u.Deploy(ctx, g))
	first, err := g.NextIDs(ctx, "orders", 1)
	must(t, err)
	reserveIsFull := func() bool {
		statuses, err := g.Readers(ctx)
		must(t, err)
		return statuses[0].Tables[0].ReservedIDs == 120_000
	}
	s.await("a block has left the reserve", func() bool { return !reserveIsFull() })
	s.sql("SELECT setval('orders_id_seq', 1); INSERT INTO orders (buyer) SELECT 'sql' FROM generate_series(1, 20)")
	s.await("a new reserve", reserveIsFull)
	o := order{Buyer: "bob"}
	if _, err := orders.Insert(ctx, &o); err != nil || o.ID < first[0]+64 {
		t.Errorf("the id is %d, and the block began at %d: %v", o.ID, first[0], err)
	}
}
