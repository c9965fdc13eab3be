//go:build proof

package pgreaders

import (
	"errors"
	"flag"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var salesPerPhase = flag.Int("sale.count", 20_000, "the sales of each phase of BenchmarkSaleOnTables")

const (
	saleItems  = 10_000
	saleTables = `CREATE TABLE stock (id int PRIMARY KEY, sold int NOT NULL, updated_at timestamptz);
		CREATE TABLE orders (id int PRIMARY KEY, item int NOT NULL)`
	saleTrigger = `CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated_at := now(); RETURN NEW; END $$;
		CREATE TRIGGER touch BEFORE UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION touch()`
	saleReader = "{dsn: env:" + dsnEnv + ", tables: [{table: stock, owner: grid}, {table: orders, owner: grid}]}"
)

// BenchmarkSaleOnTables measures what it costs to keep entries and rows equal. member-us/sale is the processor time of three members
// until both are, and drain-sales/s the rate at which a paused sink catches up. Its baseline is a release, given in
// SPACEGRID_LAB_BINARY. Run it with -benchtime 1x.
func BenchmarkSaleOnTables(b *testing.B) {
	b.Run("plain", func(b *testing.B) { measureSale(b, saleTables) })
	b.Run("trigger", func(b *testing.B) { measureSale(b, saleTables+";"+saleTrigger) })
}

func measureSale(b *testing.B, schema string) {
	r, n := newRig(b), *salesPerPhase
	r.exec(schema)
	r.exec("INSERT INTO stock SELECT generate_series(1, " + strconv.Itoa(saleItems) + "), 0")
	r.members = labtest.Open(b, lab.Config{Members: 3, Groups: 1, DiskBytes: -1, Env: []string{dsnEnv + "=" + r.dsn}})
	r.startMembers()
	r.cli("reader", "add", "shop", "--config", saleReader, "--wait")
	g, before := r.dial(), r.processorTime()
	r.sell(g, 0, n)
	r.flush()
	r.cli("reader", "wait", "shop")
	used := r.processorTime() - before

	r.cli("pump", "pause", shopSink)
	r.sell(g, n, n)
	draining := timed(func() {
		r.must(g.AlterSink(b.Context(), shopSink, grid.SinkAlteration{Paused: new(false)}))
		r.flush()
	})
	if sold := r.number("SELECT sum(sold) + (SELECT count(*) FROM orders) FROM stock"); sold != int64(4*n) {
		b.Fatalf("the stock and the orders add up to %d, want %d", sold, 4*n)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(used.Microseconds())/float64(n), "member-us/sale")
	b.ReportMetric(float64(n)/draining, "drain-sales/s")
}

func (r *rig) processorTime() (sum time.Duration) {
	for _, m := range r.members.All() {
		used, err := m.ProcessorTime()
		r.must(err)
		sum += used
	}
	return sum
}

// sell commits n sales, whose orders are numbered from first.
func (r *rig) sell(g *grid.Grid, first, n int) {
	const callers = 128
	var group errgroup.Group
	group.SetLimit(callers)
	for id := first; id < first+n; id++ {
		item := 1 + rand.IntN(saleItems)
		group.Go(func() error {
			return g.Transact(r.Context(), func(tx *grid.Tx) error {
				return errors.Join(addIn(tx, "stock", item, "sold", 1), writeIn(tx, insert("orders", id, map[string]int{"item": item})))
			})
		})
	}
	r.must(group.Wait())
}
