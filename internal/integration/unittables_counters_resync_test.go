package integration_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A forced resync is refused while holds wait, so the sink still rejects those beyond the bound. It runs after a flush, and
// despite a backlog when the sink is stopped.
func TestAResyncSkipsNoBound(t *testing.T) {
	t.Parallel()
	s, ctx := newSite(t, shared.Server(t)), t.Context()
	s.sql(stockSchema)
	g, u := s.open(), newStockShop(processingunit.TableOptions{Counters: []string{"allocated"}, Bounds: []string{"allocated <= in_stock"}})
	must(t, u.Deploy(ctx, g))
	resync := func() error { return manage.ResyncSink(source.WithOverwrite(ctx), g, "shop") }
	const sum = "SELECT allocated || '/' || (SELECT count(*) FROM holds) FROM stock WHERE id = 1"

	s.pause(g)
	must(t, u.hold(ctx, 1, 1, 8))
	s.sql("UPDATE stock SET allocated = 95 WHERE id = 1")
	if err := resync(); !errors.Is(err, grid.ErrConflict) || !strings.Contains(err.Error(), "nothing was changed") || !strings.Contains(err.Error(), "pump flush shop") {
		t.Fatalf("a resync behind a backlog: %v", err)
	}
	must(t, errors.Join(g.AlterSink(ctx, "shop", grid.SinkAlteration{Paused: new(false)}), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop"), g.FlushSink(ctx, "shop")))
	must(t, errors.Join(resync(), g.FlushSink(ctx, "shop"), g.WaitReader(ctx, "shop")))
	if got := s.sql(sum); got != "100/5" {
		t.Errorf("the counter and its holds are %s", got)
	}

	s.sql("UPDATE spacegrid.watermark SET seq = 1 WHERE seq > 1") // as in a database that is set back
	must(t, u.hold(ctx, 2, 1, 3))
	s.await("the stop of the sink", func() bool { return source.CheckMissed(ctx, g.FlushSink, "shop") != nil })
	must(t, resync())
	s.await("the holds", func() bool { return s.sql("SELECT count(*) FROM holds WHERE item = 2") == "3" })
}
