package integration_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/processingunit"
)

// newRowsShop returns the shop with only its new orders and lines.
func newRowsShop(owner processingunit.Owner, keepOrders, keepLines time.Duration) *tableShop {
	u := processingunit.New("shop")
	return &tableShop{
		Unit:   u,
		orders: processingunit.TableWith[order](u, "orders", owner, processingunit.TableOptions{NewRowsOnly: true, KeepFor: keepOrders}),
		lines:  processingunit.TableWith[line](u, "lines", owner, processingunit.TableOptions{Table: "order_lines", NewRowsOnly: true, KeepFor: keepLines}),
	}
}

func (s *tableSite) count(g *grid.Grid, spaceName string) int {
	s.Helper()
	n, err := g.Count(s.Context(), spaceName, nil)
	must(s, err)
	return int(n)
}

func (s *tableSite) sales() string {
	s.Helper()
	return s.sql("SELECT string_agg(concat(buyer, qty), ' ' ORDER BY buyer) FROM orders LEFT JOIN order_lines ON order_id = id")
}

// Old rows and SQL's inserts get no entry, while new entries follow SQL. Nothing overwrites, deletes or reports an old row: no
// write, verification, resync or resume.
func TestNewRowsOnlyLeavesOldRowsAlone(t *testing.T) {
	t.Parallel()
	for name, owner := range map[string]processingunit.Owner{"grid": processingunit.GridOwns, "shared": processingunit.Shared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx, u := newSite(t, shared.Server(t)), t.Context(), newRowsShop(owner, 0, 0)
			g := s.open()
			must(t, u.Deploy(ctx, g))
			must(t, errors.Join(u.sell(ctx, "bob", 3), g.FlushSink(ctx, "shop")))
			s.sql("INSERT INTO orders (buyer) VALUES ('cem'); UPDATE orders SET buyer = buyer || 'x'")
			must(t, g.WaitReader(ctx, "shop"))
			if n := s.count(g, "orders"); n != 1 {
				t.Errorf("the space has %d orders", n)
			}
			if _, err := u.orders.Read(ctx, 1); !errors.Is(err, grid.ErrNotFound) {
				t.Errorf("an old order: %v", err)
			}
			if _, err := u.lines.Write(ctx, line{1, 2, 1}); !errors.Is(err, grid.ErrForeignKey) || !strings.Contains(err.Error(), "only new rows") {
				t.Errorf("a line of an old order: %v", err)
			}
			s.wantEqual(g)
			must(t, g.ResyncSink(source.WithOverwrite(ctx), "shop"))
			pruned, err := manage.ResumeReader(ctx, g, "shop", manage.Side{Keep: source.OwnerGrid})
			if must(t, err); pruned.Rows != 0 || len(pruned.Skipped) != 2 {
				t.Errorf("keeping the grid has come to %+v", pruned)
			}

			_, err = u.orders.Write(ctx, order{ID: 1, Buyer: "dee"})
			must(t, err)
			s.await("the refusal of the write", func() bool {
				o, _ := u.orders.Read(ctx, 1)
				return o.Buyer == "annx" || s.sql("SELECT count(*) FROM spacegrid.dead_letter") == "1"
			})
			if got := s.sales(); got != "annx2 bobx3 cemx" {
				t.Errorf("the tables have %q", got)
			}
		})
	}
}

// Unique values are checked among the entries, and the status names those for which that is not exact.
func TestNewRowsOnlyListsInexactConstraints(t *testing.T) {
	t.Parallel()
	s, ctx, u := newSite(t, shared.Server(t)), t.Context(), newRowsShop(processingunit.GridOwns, 0, 0)
	s.sql("ALTER TABLE orders ADD UNIQUE (buyer); ALTER TABLE order_lines ADD UNIQUE (order_id, qty)")
	g := s.open()
	must(t, errors.Join(u.Deploy(ctx, g), g.WaitReader(ctx, "shop"), u.sell(ctx, "bob", 1)))
	if err := u.sell(ctx, "bob", 1); !errors.Is(err, grid.ErrDuplicate) {
		t.Errorf("a buyer of another entry: %v", err)
	}
	statuses, err := g.Readers(ctx)
	must(t, err)
	var left []string
	for _, table := range statuses[0].Tables {
		for _, c := range table.Constraints {
			if !c.Checked {
				left = append(left, c.Name)
			}
		}
	}
	// The foreign key concerns the delete of an order, which may have lines that are not loaded.
	if strings.Join(left, " ") != "orders_buyer_key order_lines_order_id_fkey" {
		t.Errorf("the database is left to check %q", left)
	}
}

// Entries leave memory after KeepFor, but not before the table has them, not with a dead letter, and not before their parent.
func TestKeepForRemovesOnlyStoredEntries(t *testing.T) {
	t.Parallel()
	s, ctx, u := newSite(t, shared.Server(t)), t.Context(), newRowsShop(processingunit.GridOwns, time.Hour, time.Second)
	s.config.Dir, s.config.Groups = t.TempDir(), 2
	s.sql("CREATE TABLE tallies (name text PRIMARY KEY, sold int NOT NULL); INSERT INTO tallies VALUES ('old', 7)")
	keep := processingunit.TableOptions{NewRowsOnly: true, KeepFor: time.Second}
	tallies := processingunit.TableWith[tally](u.Unit, "tallies", processingunit.GridOwns, keep)
	g := s.open()
	must(t, u.Deploy(ctx, g))
	write := func(name string) {
		t.Helper()
		_, err := tallies.Write(ctx, tally{Name: name, Sold: 1})
		must(t, err)
	}
	// passTime returns once an entry has left that was written after all others.
	passTime := func(name string) {
		t.Helper()
		write(name)
		s.await("the removal of "+name, func() bool { _, err := tallies.Read(ctx, name); return errors.Is(err, grid.ErrNotFound) })
	}
	must(t, u.sell(ctx, "bob", 3))
	write("old")
	passTime("first")
	passTime("second")
	if orders, lines, refused := s.count(g, "orders"), s.count(g, "lines"), s.count(g, "tallies"); orders != 1 || lines != 1 || refused != 1 {
		t.Errorf("memory has %d orders, %d of their lines, and %d entries with a dead letter", orders, lines, refused)
	}

	s.pause(g)
	must(t, errors.Join(u.sell(ctx, "cem", 4), g.Close()))
	g, u = s.open(), newRowsShop(processingunit.GridOwns, time.Second, time.Second)
	must(t, u.Deploy(ctx, g))
	s.await("the removal of the stored sale", func() bool { return s.count(g, "orders")+s.count(g, "lines") <= 2 })
	if orders, lines := s.count(g, "orders"), s.count(g, "lines"); orders != 1 || lines != 1 {
		t.Errorf("of the sale that is not stored, memory has %d orders and %d lines", orders, lines)
	}
	must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}))
	s.await("the removal of all", func() bool { return s.count(g, "orders")+s.count(g, "lines") == 0 })
	if got := s.sales() + ", " + s.sql("SELECT string_agg(name || sold, ' ' ORDER BY name) FROM tallies"); got != "ann2 bob3 cem4, first1 old7 second1" {
		t.Errorf("the tables have %q", got)
	}
}

// A delete that the database rejects gives the entry back, although no other row gets one.
func TestNewRowsOnlyRestoresARejectedDelete(t *testing.T) {
	t.Parallel()
	s, ctx, u := newSite(t, shared.Server(t)), t.Context(), newRowsShop(processingunit.Shared, 0, 0)
	g := s.open()
	must(t, u.Deploy(ctx, g))
	_, err := u.orders.Write(ctx, order{ID: 7, Buyer: "bob"})
	must(t, errors.Join(err, g.FlushSink(ctx, "shop")))
	s.pause(g)
	_, err = u.orders.Delete(ctx, 7)
	must(t, err)
	s.sql("UPDATE orders SET buyer = 'cem'")
	must(t, errors.Join(g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	if o, err := u.orders.Read(ctx, 7); err != nil || o.Buyer != "cem" || s.count(g, "orders") != 1 {
		t.Errorf("the order is %+v, of %d: %v", o, s.count(g, "orders"), err)
	}
}
