//go:build proof

package pgreaders

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// fault breaks something and repairs it. The short form runs only those that are marked.
type fault struct {
	name   string
	short  bool
	inject func(*rig)
}

var (
	killHost = fault{"kill the reader's host", true, func(r *rig) {
		r.host().Kill()
		r.startMembers()
	}}
	killDatabase = fault{"kill the database", true, func(r *rig) {
		r.must(r.server.Kill())
		r.must(r.server.Restart())
	}}
	restartDatabase = fault{"restart the database, which waits for its replication sessions", false, func(r *rig) {
		r.must(r.server.Stop())
		r.must(r.server.Restart())
	}}
	killOther = fault{"kill another member", false, func(r *rig) {
		r.members.Member((r.host().Index() + 1 + rand.IntN(2)) % 3).Kill()
		r.startMembers()
	}}
	killAll = fault{"kill all members", false, func(r *rig) {
		r.members.KillAll()
		r.startMembers()
	}}
	loseHost = fault{"kill the host until another has caught up", false, func(r *rig) {
		r.host().Kill()
		r.awaitReader()
		r.startMembers()
	}}
	freezeHost = fault{"freeze the host until another has caught up", false, func(r *rig) {
		host := r.host()
		r.must(host.Pause(r.Context()))
		r.awaitReader()
		r.must(host.Resume())
	}}
	coldStart = fault{"kill all members, and start them from their stores", false, func(r *rig) {
		r.members.KillAll()
		for _, m := range r.members.All() {
			r.must(m.RemoveLogs())
		}
		r.startMembers()
	}}
	dropSlot = fault{"drop the slot, and delete rows meanwhile", false, func(r *rig) {
		r.members.KillAll()
		r.eventually("see the slot idle", func() error {
			if r.number("SELECT count(*) FROM pg_replication_slots WHERE database = current_database() AND active") > 0 {
				return errors.New("it is active")
			}
			return nil
		})
		r.exec(`DELETE FROM pgbench_accounts WHERE aid IN (SELECT aid FROM pgbench_accounts ORDER BY random() LIMIT 100)`)
		r.exec(`SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()`)
		r.startMembers()
		r.awaitReader()
	}}
	hugeTransaction = fault{"kill the host during a transaction of all accounts", false, func(r *rig) {
		host := r.host()
		r.exec("BEGIN; LOCK pgbench_accounts IN EXCLUSIVE MODE; UPDATE pgbench_accounts SET bid = bid + 1; COMMIT")
		time.Sleep(rand.N(time.Second))
		host.Kill()
		r.startMembers()
	}}
)

// injectAll injects the faults in turn, and calls between after each.
func (r *rig) injectAll(between func(), faults ...fault) {
	for range max(*rounds, 1) {
		for _, f := range faults {
			if (f.short || *rounds > 0) && strings.Contains(f.name, *only) {
				began := time.Now()
				f.inject(r)
				between()
				r.Logf("%s: %.1f s", f.name, time.Since(began).Seconds())
			}
		}
	}
}

// awaitReader waits until the reader has loaded its tables and caught up. A fault may fail an attempt.
func (r *rig) awaitReader() {
	r.Helper()
	r.eventually("see the reader caught up", func() error {
		_, err := r.try("reader", "wait", "shop")
		return err
	})
}

// background runs work on n goroutines, again and again, until the returned function is called.
func (r *rig) background(n int, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	for range n {
		running.Go(func() {
			for ctx.Err() == nil {
				work(ctx)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(stop)
	return stop
}

// awaitMore waits until a counter has grown by 50.
func (r *rig) awaitMore(what string, count func() int64) {
	r.Helper()
	goal := count() + 50
	r.eventually("see more "+what, func() error {
		if n := count(); n < goal {
			return fmt.Errorf("there are %d of %d", n, goal)
		}
		return nil
	})
}

// pgbench's tables are loaded and followed while pgbench runs and members and the database are
// killed. Afterwards each space equals its table, and removing the reader leaves nothing behind.
func TestFollowPgbench(t *testing.T) {
	r := newRig(t)
	r.initPgbench(*scale)
	r.startGrid(3)
	pgbench := r.pgbench()
	stop := r.background(1, func(ctx context.Context) {
		exec.CommandContext(ctx, pgbench, "--no-vacuum", "--client=2", "--rate=300", "--time=3600", r.dsn).Run() // it ends with the database
	})
	transactions := func() int64 { return r.number("SELECT count(*) FROM pgbench_history") }
	r.awaitMore("transactions", transactions)

	r.addReader("database", pgbenchTables...)
	if *rounds > 0 {
		killHost.inject(r) // during the load
	}
	r.awaitReader()
	r.injectAll(func() {
		r.awaitMore("transactions", transactions)
		if *rounds > 0 {
			// A later reload would repair what this fault has lost, so each has its own verdict.
			r.whileLocked(func() {
				r.awaitReader()
				r.requireEqual(pgbenchTables...)
			})
		}
	}, killHost, killDatabase, restartDatabase, killOther, loseHost, freezeHost, killAll, coldStart, hugeTransaction, dropSlot)
	stop()
	r.whileLocked(func() {
		r.awaitReader()
		r.requireEqual(pgbenchTables...)
	})
	t.Logf("%d transactions of pgbench", transactions())

	if _, err := r.try("write", "pgbench_branches", `{"bid": 1, "bbalance": 0}`); err == nil {
		t.Error("the grid accepts a write to a table that the database owns")
	}
	if *rounds > 0 {
		r.cli("reader", "verify", "shop")
	}
	r.cli("reader", "remove", "shop")
	if n := r.number("SELECT (SELECT count(*) FROM pg_replication_slots WHERE database = current_database()) + (SELECT count(*) FROM pg_publication)"); n != 0 {
		t.Error("the slot or the publication is left")
	}
}

// pgbench's accounts are loaded, raised in the grid and written behind while members and the database
// are killed. Every acknowledged increment reaches the table, and a grid that has lost all its data
// starts again from there.
func TestWriteBehindPgbench(t *testing.T) {
	if *rounds == 0 {
		t.Skip("only in the long form; TestMisses writes behind too")
	}
	r := newRig(t)
	r.initPgbench(*scale)
	r.startGrid(3)
	r.addReader("grid", pgbenchTables...)
	killHost.inject(r) // during the load
	r.awaitReader()

	var acknowledged, unknown atomic.Int64
	raise := func() (stop func()) {
		g := r.dial()
		return r.background(4, func(ctx context.Context) {
			if _, err := g.Change(ctx, "pgbench_accounts", 1+rand.IntN(*scale*accountsPerScale), grid.Add("abalance", 1)); err == nil {
				acknowledged.Add(1)
			} else if errors.Is(err, grid.ErrIndeterminate) || ctx.Err() != nil {
				unknown.Add(1)
			}
		})
	}
	judge := func() {
		r.eventually("flush the sink", func() error {
			_, err := r.try("pump", "flush", "shop")
			return err
		})
		r.requireEqual(pgbenchTables...)
		sum, rows := r.number("SELECT sum(abalance) FROM pgbench_accounts"), r.number("SELECT count(*) FROM pgbench_accounts")
		t.Logf("%d increments in the table; %d acknowledged, %d unknown", sum, acknowledged.Load(), unknown.Load())
		if sum < acknowledged.Load() || sum > acknowledged.Load()+unknown.Load() || rows != int64(*scale*accountsPerScale) {
			t.Fatalf("the table has %d rows, with the sum %d", rows, sum)
		}
	}
	stop := raise()
	r.injectAll(func() { r.awaitMore("increments", acknowledged.Load) }, killHost, killDatabase, killOther, loseHost, freezeHost, killAll)
	stop()
	judge()

	r.members.KillAll()
	for _, m := range r.members.All() {
		r.must(m.Wipe())
	}
	r.startMembers()
	r.addReader("grid", pgbenchTables...)
	r.awaitReader()
	judge()
	stop = raise()
	r.awaitMore("increments", acknowledged.Load)
	stop()
	judge()
}
