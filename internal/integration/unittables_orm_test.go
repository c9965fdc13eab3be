package integration_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/source"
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

	must(t, g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(true)}))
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
