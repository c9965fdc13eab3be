package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// SQL and the grid sell one item at once, while its stock is raised, the sink loses its connections, and the reader's host
// is killed. No hold is undone while stock lasts. When both sides then race for the last items, nothing is oversold, and
// every acknowledged hold is either an order or a job.
func TestBothSidesSellOneItem(t *testing.T) {
	t.Parallel()
	for name, options := range layouts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := postgres.Shared.Server(t).NewDatabase(t)
			c := gridtest.New(t, 3, options...)
			r := &rush{owned: newWritten(t, c.Dial(), dsn, stockSchema+"; CREATE TABLE sold_by_sql (item int)", countedTables)}
			c.Deploy(func() *processingunit.Unit {
				u := processingunit.New("receipts")
				processingunit.Space[account](u, "receipts")
				return u
			})
			r.receipts = spaceOf[account](r.shop, "receipts")
			r.sql("UPDATE t SET stock = 1000 WHERE id = 1")
			r.awaitField("1", "stock", "1000")
			r.sell(func() { r.sql("UPDATE t SET stock = stock + 1 WHERE id = 1") })
			r.sell(func() {
				r.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
			})
			host := r.status().Host
			r.sell(func() {
				for member := range 3 {
					if c.Name(member) == host {
						c.Kill(member)
					}
				}
			})
			r.sell(func() {})
			r.converge()
			r.wantRejected()
			r.audit(0)

			r.wantRow("UPDATE t SET stock = held + 20 WHERE id = 1 RETURNING true", "t")
			r.converge()
			r.sell(func() {})
			r.converge()
			r.audit(len(r.takeRejected()))
			r.wantRow("SELECT held <= stock FROM t WHERE id = 1", "t")
			r.remove()
		})
	}
}

// rush sells item 1 of stockSchema on both sides.
type rush struct {
	*owned
	receipts           *grid.Space[account]
	last, acknowledged atomic.Int64
}

// sell has four buyers try eight holds each, while SQL tries ten times. midway runs after half of those.
func (r *rush) sell(midway func()) {
	r.Helper()
	var buyers sync.WaitGroup
	defer buyers.Wait()
	for range 4 {
		buyers.Go(func() {
			for range 8 {
				r.buy(r.last.Add(1))
			}
		})
	}
	for i := range 10 {
		r.sql("WITH sold AS (UPDATE t SET held = held + 1 WHERE id = 1 AND held < stock RETURNING id) INSERT INTO sold_by_sql TABLE sold")
		if i == 4 {
			midway()
		}
	}
}

// buy holds an item unless it is sold out. The receipt tells whether an attempt without a reply has committed.
func (r *rush) buy(order int64) {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	for {
		err := r.g.Transact(ctx, func(tx *grid.Tx) error {
			if _, err := r.receipts.In(tx).Read(order); !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			if _, err := tx.Change("t", []byte("1"), grid.Add("held", 1)); err != nil {
				return err
			}
			written := r.entry(strconv.FormatInt(order, 10), fmt.Sprintf(`{"id": %d, "item": 1, "buyer": 1}`, order))
			return errors.Join(tx.Write("orders", written), r.receipts.In(tx).Write(account{Buyer: order}))
		})
		switch {
		case err == nil:
			r.acknowledged.Add(1)
			return
		case errors.Is(err, grid.ErrCheck):
			return
		case ctx.Err() != nil:
			r.Errorf("order %d: %v", order, err)
			return
		}
	}
}

func (r *rush) audit(rejected int) {
	r.Helper()
	r.wantRow("SELECT count(*) FROM orders", fmt.Sprint(int(r.acknowledged.Load())-rejected))
	r.wantRow("SELECT held - (SELECT count(*) FROM orders) - (SELECT count(*) FROM sold_by_sql) FROM t WHERE id = 1", "0")
}

// A database that has lost additions takes none twice, whichever side the operator keeps.
func TestCountersWhenTheDatabaseIsSetBack(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	sides := map[source.Owner]*stockroom{source.OwnerGrid: nil, source.OwnerDatabase: nil}
	for keep := range sides {
		sides[keep] = &stockroom{owned: newWritten(t, openSingle(t), server.NewDatabase(t), stockSchema, countedTables)}
		sides[keep].hold(1, 2)
		sides[keep].converge()
	}
	first := sides[source.OwnerGrid]
	first.must(server.Stop())
	restore, err := server.Save()
	first.must(errors.Join(err, server.Restart()))
	for _, s := range sides {
		s.hold(1, 3)
		s.hold(3, 1)
		s.converge()
		s.eventually("the replicated watermarks", s.watermarksAreReplicated)
	}
	first.must(errors.Join(server.Stop(), restore(), server.Restart()))
	first.dropSlots("true")
	for keep, s := range sides {
		s.eventually("the alarm", func() bool { return strings.Contains(s.status().Trouble, "choose a side") })
		s.hold(1, 1)
		s.wantItem(1, 2, 2)
		s.wantEntry("1", `{"id": 1, "stock": 100, "held": 6, "threshold": null}`)
		_, err := manage.ResumeReader(s.bounded(), s.g, s.name, manage.Side{Keep: keep})
		s.must(err)
		s.eventually("a new slot", func() bool { return keep == source.OwnerDatabase || s.status().Reloaded != "" })
		s.converge()
		s.hold(1, 1)
		s.sql("UPDATE t SET held = held + 10 WHERE id = 1")
		s.converge()
		s.wantRejected()
		orders := map[source.Owner]int{source.OwnerGrid: 7, source.OwnerDatabase: 3}[keep]
		s.wantItem(1, orders+10, orders)
	}
}

// A backup has additions that the table has got since. They do not count again when the operator keeps the restored
// grid, which still has the bound.
func TestCountersAfterARestore(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Dir: t.TempDir()}
	configureOwned(&config)
	s := &stockroom{owned: newWritten(t, openWith(t, config), dsn, stockSchema, countedTables)}
	s.pause(true)
	s.hold(1, 3)
	var saved bytes.Buffer
	s.must(s.g.Backup(s.bounded(), &saved))
	s.hold(1, 2)
	s.resume()
	s.must(s.g.Close())

	config.Dir = t.TempDir()
	partitions := func([]byte) (int, error) { return config.Partitions, nil }
	_, err := store.RestoreWith(t.Context(), filepath.Join(config.Dir, "store"), partitions, func(to *store.Store) error {
		return backup.Restore(t.Context(), &saved, to, "")
	})
	s.must(err)
	s.g = openWith(t, config)
	s.must(s.g.Ready(s.bounded()))
	s.wantEntry("1", `{"id": 1, "stock": 100, "held": 3, "threshold": null}`)
	_, err = manage.ResumeReader(s.bounded(), s.g, s.name, manage.Side{Keep: source.OwnerGrid})
	s.must(err)
	s.converge()
	s.hold(1, 1)
	s.sql("UPDATE t SET held = held + 10 WHERE id = 1")
	s.wantError(s.change("1", grid.Add("held", 97)), grid.ErrCheck, "t_held_bound")
	s.converge()
	s.wantRejected()
	s.wantItem(1, 14, 4)
	s.remove()
}

// The entry of a rejected write gets its row back while the sink is still behind, so the writes from then on are kept.
func TestRejectionEndsBeforeTheBacklog(t *testing.T) {
	t.Parallel()
	for name, tables := range map[string]string{"counters": countedTables, "none": "{table: t, owner: shared}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := onSingle(t, stockSchema, tables)
			conflict, endBacklog := o.begin("UPDATE t SET threshold = 9 WHERE id = 1"), o.begin("SELECT FROM t WHERE id = 2 FOR UPDATE")
			o.must(o.change("1", grid.Set("threshold", 1)))
			o.awaitBlockedSink()
			o.must(o.change("2", grid.Set("threshold", 1)))
			o.must(o.change("1", grid.Set("threshold", 2)))
			conflict()
			o.awaitField("1", "threshold", "9")
			o.must(o.change("1", grid.Add("threshold", 1)))
			o.awaitBlockedSink() // it starts again, so that one batch has the writes from before and after
			o.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'")
			endBacklog()
			o.converge()
			o.wantRejected("changed column threshold", "earlier transaction")
			o.wantRow("SELECT threshold FROM t WHERE id = 1", "10")
			o.remove()
		})
	}
}
