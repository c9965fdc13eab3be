package integration_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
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

// openThree starts a grid of three members.
func (s *tableSite) openThree() (members []*grid.Grid) {
	s.Helper()
	addrs, err := ports.Free(s.Context(), 6)
	must(s, err)
	for i := range 3 {
		s.config.Name, s.config.Listen, s.config.Gossip, s.config.Join, s.config.Expect = "m"+strconv.Itoa(i), addrs[i], addrs[3+i], addrs[3:], 3
		members = append(members, s.open())
	}
	for _, g := range members {
		must(s, g.Ready(s.Context()))
	}
	return members
}

// After a setval, no member gives out more ids of the block that it had, since SQL may get those.
func TestIDBlocksEndAfterASetval(t *testing.T) {
	t.Parallel()
	const reserve, block = 120_000, 64
	for name, open := range map[string]func(*tableSite) []*grid.Grid{
		"three": (*tableSite).openThree,
		"secured": func(s *tableSite) []*grid.Grid {
			g, _ := accesstest.Open(s, s.config)
			s.keep(g)
			return []*grid.Grid{g}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, shared.Server(t)), t.Context()
			members := open(s)
			u, _ := only[order]("orders", processingunit.Shared)
			must(t, errors.Join(u.Deploy(ctx, members[0]), members[0].WaitReader(ctx, "shop")))
			draw := func() (ids []int64) {
				for _, g := range members {
					id, err := g.NextIDs(ctx, "orders", 1)
					must(t, err)
					ids = append(ids, id...)
				}
				return ids
			}
			reserved := func() int {
				statuses, err := members[0].Readers(ctx)
				must(t, err)
				return int(statuses[0].Tables[0].ReservedIDs)
			}
			before := draw()
			s.await("the blocks have left the reserve", func() bool { return reserved() == reserve-block*len(members) })
			s.sql("SELECT setval('orders_id_seq', 1); INSERT INTO orders (buyer) SELECT 'sql' FROM generate_series(1, 20)")
			s.await("a new reserve", func() bool { return reserved() == reserve })
			if after := draw(); slices.Min(after) < slices.Max(before)+block {
				t.Errorf("the ids are %v, and the blocks began at %v", after, before)
			}
		})
	}
}
