package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/processingunit"
)

// addGift is what Django runs for a new boolean field with a default.
const addGift = "ALTER TABLE orders ADD COLUMN gift boolean DEFAULT false NOT NULL; ALTER TABLE orders ALTER COLUMN gift DROP DEFAULT"

// unreadyReason returns why a member says that it has not deployed the unit yet.
func (s *tableSite) unreadyReason(g *grid.Grid) string {
	if sample, err := g.Node().Monitor().Sample(s.Context()); err == nil && len(sample.Unready) > 0 {
		return sample.Unready[0].Why
	}
	return ""
}

// warnsOfField reports whether the sink says that it has left out a field.
func (s *tableSite) warnsOfField(g *grid.Grid) bool {
	status, err := g.Inspect(s.Context(), g.Members()[0].ID, "sinks")
	must(s, err)
	return strings.Contains(string(status), source.NoColumn)
}

// A member that restarts after a migration which its structs do not fit keeps serving its data. Only the unit is unready, and
// it starts by itself once the table fits again. A worker fails instead.
func TestAMisfitKeepsNoMemberFromStarting(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.config.Dir, s.config.Units = t.TempDir(), []string{"shop"}
	g := s.open()
	must(t, newShop().Deploy(ctx, g))
	must(t, g.Close())
	s.sql(addGift)

	g = s.open()
	u, deployed := newShop(), make(chan error, 1)
	go func() { deployed <- u.Deploy(ctx, g) }()
	s.await("the reason", func() bool {
		return len(deployed) > 0 || strings.Contains(s.unreadyReason(g), "has no field for column gift")
	})
	if len(deployed) > 0 {
		t.Fatalf("the deployment has ended with %v", <-deployed)
	}
	if g.Host().Ready() == nil {
		t.Error("the member is ready, so a rolling update would go on")
	}
	if n, err := g.Count(ctx, "orders", nil); n != 1 || err != nil {
		t.Errorf("the member has %d orders: %v", n, err)
	}
	worker, err := grid.Dial(ctx, s.config.Listen)
	must(t, err)
	defer worker.Close()
	wantInvalid(t, newShop().DeployWorkers(ctx, worker), "has no field for column gift")

	s.sql("ALTER TABLE orders ALTER COLUMN gift SET DEFAULT false")
	must(t, <-deployed)
	must(t, errors.Join(u.sell(ctx, "bob", 1), g.FlushSink(ctx, "shop")))
}

// An optional field gives its value to a column that an ORM adds without a default. Sales go on across the migration, also
// those that wait in the backlog, and raise no alarm before it.
func TestAnOptionalFieldPrecedesItsColumn(t *testing.T) {
	t.Parallel()
	type giftOrder struct {
		ID    int64  `grid:"id,key,auto"`
		Buyer string `grid:"buyer"`
		Gift  bool   `grid:"gift,optional"`
	}
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	g := s.open()
	u, orders := only[giftOrder]("orders", processingunit.GridOwns)
	must(t, u.Deploy(ctx, g))
	sell := func(ctx context.Context, buyer string) {
		t.Helper()
		_, err := orders.Insert(ctx, &giftOrder{Buyer: buyer})
		must(t, err)
	}
	sell(ctx, "bob")
	must(t, g.FlushSink(ctx, "shop"))
	if s.warnsOfField(g) {
		t.Error("the sink warns of a field that is zero")
	}

	s.pause(g)
	sell(ctx, "cem")
	s.sql(addGift)
	sell(ctx, "dee")
	must(t, errors.Join(g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	sell(ctx, "eve")
	must(t, g.FlushSink(ctx, "shop"))
	if got := s.sql("SELECT string_agg(buyer, ' ' ORDER BY buyer) FROM orders WHERE NOT gift"); got != "ann bob cem dee eve" {
		t.Errorf("the table has %q", got)
	}

	s.sql("ALTER TABLE orders DROP COLUMN gift")
	must(t, g.WaitReader(ctx, "shop"))
	_, err := orders.Insert(ctx, &giftOrder{Buyer: "fay", Gift: true})
	must(t, err)
	s.await("the warning of a value that has no column", func() bool { return s.warnsOfField(g) })
}

// pause pauses the reader's sink, and waits until the member has followed.
func (s *tableSite) pause(g *grid.Grid) {
	s.Helper()
	must(s, g.AlterSink(s.Context(), "shop", grid.SinkAlteration{Paused: new(true)}))
	s.await("the pause", func() bool {
		status, err := g.Inspect(s.Context(), g.Members()[0].ID, "sinks")
		return err == nil && strings.Contains(string(status), `"paused"`)
	})
}

// settle resumes the reader's sink, and fails if the reader then reports a difference.
func (s *tableSite) settle(g *grid.Grid) {
	s.Helper()
	ctx := s.Context()
	must(s, errors.Join(g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	readers, err := g.Readers(ctx)
	if must(s, err); len(readers[0].Differences) > 0 {
		s.Errorf("the reader reports %q", readers[0].Differences)
	}
	s.wantEqual(g)
}

// A zero without a column is no difference. Once the column exists, the entries take its values, which may be null. No write
// is rejected for that, not even one that has waited since before the migration.
func TestAZeroOptionalFieldTakesItsNewColumn(t *testing.T) {
	t.Parallel()
	type notedOrder struct {
		ID    int64  `grid:"id,key,auto"`
		Buyer string `grid:"buyer"`
		Note  string `grid:"note,optional"`
		Rank  int    `grid:"rank,optional"`
	}
	for name, c := range map[string]struct {
		owner   processingunit.Owner
		newRows bool
	}{"grid": {processingunit.GridOwns, false}, "shared": {processingunit.Shared, false}, "new rows": {processingunit.Shared, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx, u := newSite(t, shared.Server(t)), t.Context(), processingunit.New("shop")
			g, orders := s.open(), processingunit.TableWith[notedOrder](u, "orders", c.owner, processingunit.TableOptions{NewRowsOnly: c.newRows})
			must(t, u.Deploy(ctx, g))
			sell := func(buyer string) int64 {
				o := notedOrder{Buyer: buyer}
				_, err := orders.Insert(ctx, &o)
				must(t, err)
				return o.ID
			}
			rename := func(id int64) {
				o, err := orders.Read(ctx, id)
				must(t, err)
				o.Buyer += "x"
				_, err = orders.Write(ctx, o)
				must(t, err)
			}
			hasRules := func() bool {
				def, _ := g.Router().State().Space("orders")
				return slices.ContainsFunc(private.Space.ColumnRules(&def.Source).All(), func(c columnrule.Column) bool { return c.Field == "note" })
			}
			bob, cem, dee := sell("bob"), sell("cem"), sell("dee")
			s.settle(g)

			s.pause(g)
			rename(bob)
			_, err := orders.Delete(ctx, dee)
			must(t, err)
			sell("eve")
			s.sql("ALTER TABLE orders ADD note text DEFAULT 'none' NOT NULL, ADD rank int; ALTER TABLE orders ALTER note DROP DEFAULT")
			if c.owner == processingunit.Shared {
				s.await("the rule of the new column", hasRules)
			}
			s.settle(g)
			if o, err := orders.Read(ctx, cem); err != nil || o.Note != "none" {
				t.Errorf("an entry from before the column is %+v: %v", o, err)
			}
			s.await("the end of the rule", func() bool { return !hasRules() })
			rename(cem)
			s.settle(g)
			const rows = "SELECT string_agg(concat(buyer, ':', note, ':', rank), ' ' ORDER BY buyer) FROM orders"
			if got := s.sql(rows); got != "ann:none: bobx:none: cemx:none:0 eve::0" {
				t.Errorf("the table has %q", got)
			}
		})
	}
}
