//go:build proof

package pgreaders

import (
	"errors"
	"flag"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
)

var (
	backlogTxns = flag.Int("drain.transactions", 100_000, "the backlog of BenchmarkDrainBacklog")
	pgbenchRate = regexp.MustCompile(`tps = ([\d.]+)`)
)

// BenchmarkDrainBacklog times how fast a paused sink writes a backlog of pgbench's transactions once it is resumed. Its baseline is
// pgbench with 16 clients and prepared statements on the same tables. growth-MB is how far the member's live memory rises
// meanwhile. Run it with -benchtime 1x.
func BenchmarkDrainBacklog(b *testing.B) {
	r := newRig(b)
	r.initPgbench(*scale)
	r.exec("ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY")
	out, err := exec.CommandContext(b.Context(), r.pgbench(), "--client=16", "--jobs=2", "--time=10", "--protocol=prepared", r.dsn).CombinedOutput()
	r.must(err)
	direct, err := strconv.ParseFloat(string(pgbenchRate.FindSubmatch(out)[1]), 64)
	r.must(err)
	r.exec("TRUNCATE pgbench_history; UPDATE pgbench_accounts SET abalance = 0 WHERE abalance <> 0")
	r.startGrid(1)
	r.addReader("grid", append(pgbenchTables, "pgbench_history")...)
	r.cli("reader", "wait", "shop")
	r.cli("pump", "pause", shopSink)
	g := r.dial()
	r.runTPCB(g, *backlogTxns)

	before := r.peakDuring(func() { time.Sleep(time.Second) })
	var draining float64
	peak := r.peakDuring(func() {
		draining = timed(func() {
			r.must(g.AlterSink(b.Context(), shopSink, grid.SinkAlteration{Paused: new(false)}))
			r.flush()
		})
	})
	if wrong := r.number("SELECT (SELECT sum(abalance) FROM pgbench_accounts) - sum(delta) + count(*) FROM pgbench_history"); wrong != int64(*backlogTxns) {
		b.Fatalf("the balances or the history are off by %d", wrong-int64(*backlogTxns))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(direct, "pgbench-txns/s")
	b.ReportMetric(float64(*backlogTxns)/draining, "drain-txns/s")
	b.ReportMetric(float64(*backlogTxns)/draining/direct, "drain/pgbench")
	b.ReportMetric(peak-before, "growth-MB")
}

// runTPCB commits n of pgbench's transactions through the grid.
func (r *rig) runTPCB(g *grid.Grid, n int) {
	const callers, tellersPerScale = 128, 10
	var group errgroup.Group
	group.SetLimit(callers)
	for id := range n {
		aid, tid, bid, delta := 1+rand.IntN(*scale*accountsPerScale), 1+rand.IntN(*scale*tellersPerScale), 1+rand.IntN(*scale), 1+rand.IntN(5000)
		group.Go(func() error {
			return g.Transact(r.Context(), func(tx *grid.Tx) error {
				history := insert("pgbench_history", id, map[string]int{"aid": aid, "tid": tid, "bid": bid, "delta": delta})
				return errors.Join(addIn(tx, "pgbench_branches", bid, "bbalance", delta), addIn(tx, "pgbench_tellers", tid, "tbalance", delta),
					addIn(tx, "pgbench_accounts", aid, "abalance", delta), writeIn(tx, history))
			})
		})
	}
	r.must(group.Wait())
}
