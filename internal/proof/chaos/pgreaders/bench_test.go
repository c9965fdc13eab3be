//go:build proof

package pgreaders

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

var liveBytes = regexp.MustCompile(`(?m)^spacegrid_memory_live_bytes\S* (\S+)$`)

func timed(fn func()) float64 {
	began := time.Now()
	fn()
	return time.Since(began).Seconds()
}

// BenchmarkFirstLoad loads pgbench_accounts, from `reader add` to the end of `reader wait`. Its
// baseline is COPY … TO STDOUT to a client that discards the rows. scan is the source without a
// grid. Run it with -benchtime 1x.
func BenchmarkFirstLoad(b *testing.B) {
	for _, members := range []int{1, 3} {
		b.Run(fmt.Sprintf("members=%d", members), func(b *testing.B) {
			r := newRig(b)
			r.initPgbench(*scale)
			copying := timed(func() {
				r.session(func(conn *pgx.Conn) error {
					_, err := conn.PgConn().CopyTo(b.Context(), io.Discard, "COPY pgbench_accounts TO STDOUT")
					return err
				})
			})
			scanning := timed(r.scanAccounts)
			r.startGrid(members)
			loading := timed(r.loadAccounts)
			r.cli("reader", "remove", "shop")
			rows := float64(*scale * accountsPerScale)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rows/copying, "copy-rows/s")
			b.ReportMetric(rows/scanning, "scan-rows/s")
			b.ReportMetric(rows/loading, "load-rows/s")
			b.ReportMetric(copying/loading, "load/copy")
		})
	}
}

func (r *rig) loadAccounts() {
	r.cli("reader", "add", "shop", "--config", "{dsn: 'env:"+dsnEnv+"', tables: [{table: pgbench_accounts}]}")
	r.cli("reader", "wait", "shop")
}

func (r *rig) scanAccounts() {
	r.Setenv(dsnEnv, r.dsn)
	db, err := sinkkinds.Readers()[sinkkinds.Postgres].Open(source.Settings{Config: "{dsn: 'env:" + dsnEnv + "', tables: [{table: pgbench_accounts}]}"})
	r.must(err)
	defer db.Close()
	snapshot, err := db.Snapshot(r.Context(), false)
	r.must(err)
	defer snapshot.Close()
	r.must(snapshot.Scan(r.Context(), 0, func(row *source.Row) error { return row.Err }))
}

// BenchmarkFollowLatency measures from the start of an UPDATE to its event at a client's watch, at
// 200 updates a second on three members. Its baseline is a NOTIFY of the same transaction. Run it
// with -benchtime 2000x.
func BenchmarkFollowLatency(b *testing.B) {
	const interval = 5 * time.Millisecond
	r := newRig(b)
	r.initPgbench(1)
	r.startGrid(3)
	r.loadAccounts()
	watcher, err := r.dial().Watch(b.Context(), "pgbench_accounts", grid.WatchOptions{Now: true})
	r.must(err)
	listener, err := pgx.Connect(b.Context(), r.dsn)
	r.must(err)
	defer listener.Close(b.Context())
	_, err = listener.Exec(b.Context(), "LISTEN updated")
	r.must(err)

	updates := min(b.N, accountsPerScale)
	sent, watched, notified := make([]time.Time, updates), make([]time.Time, updates), make([]time.Time, updates)
	ctx, cancel := context.WithTimeout(b.Context(), patience+time.Duration(updates)*interval)
	defer cancel()
	var receivers errgroup.Group
	receivers.Go(func() error {
		left := updates
		for e, err := range watcher.Events(ctx) {
			if err != nil {
				return err
			}
			if aid, _ := strconv.Atoi(string(e.Entry.Key)); aid > 0 {
				if watched[aid-1], left = time.Now(), left-1; left == 0 {
					break
				}
			}
		}
		return ctx.Err()
	})
	receivers.Go(func() error {
		for i := range notified {
			if _, err := listener.WaitForNotification(ctx); err != nil {
				return err
			}
			notified[i] = time.Now()
		}
		return nil
	})
	time.Sleep(time.Second) // a watch from now has no event that says it has started
	r.session(func(conn *pgx.Conn) error {
		began := time.Now()
		for i := range sent {
			time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
			sent[i] = time.Now()
			if _, err := conn.Exec(ctx, fmt.Sprintf("UPDATE pgbench_accounts SET abalance = 1 WHERE aid = %d; NOTIFY updated", i+1)); err != nil {
				return err
			}
		}
		return nil
	})
	r.must(receivers.Wait())
	r.cli("reader", "remove", "shop")
	b.ReportMetric(0, "ns/op")
	for name, arrived := range map[string][]time.Time{"watch": watched, "notify": notified} {
		delays := make([]float64, updates)
		for i := range delays {
			delays[i] = arrived[i].Sub(sent[i]).Seconds() * 1000
		}
		slices.Sort(delays)
		b.ReportMetric(delays[updates/2], name+"-p50-ms")
		b.ReportMetric(delays[updates*99/100], name+"-p99-ms")
	}
}

// BenchmarkLoadMemory reports a member's highest live heap while it loads a table, and one ten times
// as large. Its baseline is a member that imports the same entries from a file. Run it with
// -benchtime 1x.
func BenchmarkLoadMemory(b *testing.B) {
	for _, scale := range []int{*scale, 10 * *scale} {
		b.Run(fmt.Sprintf("rows=%d", scale*accountsPerScale), func(b *testing.B) {
			r := newRig(b)
			r.initPgbench(scale)
			loading := r.peakMemory(r.loadAccounts)
			export := filepath.Join(b.TempDir(), "accounts.jsonl")
			r.cli("export", "pgbench_accounts", export)
			r.cli("reader", "remove", "shop")
			r.members.KillAll()
			importing := r.peakMemory(func() { r.cli("import", "pgbench_accounts", export, "--key", "aid") })
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(loading, "reader-MB")
			b.ReportMetric(importing, "import-MB")
			b.ReportMetric(loading-importing, "extra-MB")
		})
	}
}

// peakMemory starts a member, and returns its highest live heap during fill, in megabytes. The member
// collects garbage often, because only a collection measures the heap.
func (r *rig) peakMemory(fill func()) float64 {
	r.startGrid(1, "GOGC=10")
	return r.peakDuring(fill)
}

// peakDuring returns the highest live heap of the first member during fill, in megabytes.
func (r *rig) peakDuring(fill func()) (peak float64) {
	stop := r.background(1, func(context.Context) {
		time.Sleep(50 * time.Millisecond)
		response, err := http.Get("http://" + r.members.Door("http", 0) + "/metrics")
		if err != nil {
			r.Error(err)
			return
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		if found := liveBytes.FindSubmatch(page); found != nil {
			live, _ := strconv.ParseFloat(string(found[1]), 64)
			peak = max(peak, live/1e6)
		}
	})
	fill()
	stop()
	return peak
}
