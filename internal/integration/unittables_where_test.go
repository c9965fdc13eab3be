package integration_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A version with another Where loads the rows that enter, and removes the entries that leave, but only once they are stored.
// No row is deleted.
func TestWhereCanMove(t *testing.T) {
	t.Parallel()
	for name, owner := range map[string]processingunit.Owner{"grid": processingunit.GridOwns, "shared": processingunit.Shared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, shared.Server(t)), t.Context()
			s.sql("INSERT INTO orders (buyer) SELECT 'old' FROM generate_series(2, 6)")
			s.config.Dir = t.TempDir()
			g := s.open()
			u, orders := onlyWith[order]("orders", owner, processingunit.TableOptions{Where: "id BETWEEN 2 AND 4"})
			ids := func() (ids []int64) {
				for id := range int64(7) {
					if _, err := orders.Read(ctx, id); !errors.Is(err, grid.ErrNotFound) {
						ids = append(ids, id)
					}
				}
				return ids
			}
			must(t, errors.Join(u.Deploy(ctx, g), g.WaitReader(ctx, "shop")))
			s.pause(g)
			_, err := orders.Write(ctx, order{ID: 2, Buyer: "bob"})
			must(t, errors.Join(err, g.Close()))

			g = s.open()
			u, orders = onlyWith[order]("orders", owner, processingunit.TableOptions{Where: "id >= 4"})
			must(t, u.Deploy(ctx, g))
			if o, err := orders.Read(ctx, 2); err != nil || o.Buyer != "bob" {
				t.Errorf("the entry that is not stored is %+v: %v", o, err)
			}
			must(t, errors.Join(g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
			if got := ids(); !slices.Equal(got, []int64{4, 5, 6}) {
				t.Errorf("the space has the orders %v", got)
			}
			if got := s.sql("SELECT string_agg(buyer, ' ' ORDER BY id) FROM orders"); got != "ann bob old old old old" {
				t.Errorf("the table has %q", got)
			}
			s.wantEqual(g)
			whole, _ := only[order]("orders", owner)
			worker, err := grid.Dial(ctx, s.config.Listen)
			must(t, err)
			defer worker.Close()
			wantInvalid(t, whole.DeployWorkers(ctx, worker), "from one condition to another")
		})
	}
}
