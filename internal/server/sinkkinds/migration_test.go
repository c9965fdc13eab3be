package sinkkinds_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// migratedRows is more than one page of a refresh.
const migratedRows = 2500

// migratedTables are followed, loaded on a miss, and owned by the grid.
var migratedTables = []string{"followed", "missed", "owned"}

type person struct {
	ID    int64  `grid:"id,key"`
	N     int64  `grid:"n"`
	Name  string `grid:"name"`
	Phone string `grid:"phone,omitempty"`
	Fax   string `grid:"fax,omitempty"`
}

// migration is a reader of migratedTables, with clients on both sides.
type migration struct {
	*testing.T
	g      *grid.Grid
	db     *pgxpool.Pool
	spaces map[string]*grid.Space[person]
	// edit is what the current release of the application does to an entry.
	edit                 atomic.Pointer[func(*person)]
	requests, increments atomic.Int64
}

// Columns are added, widened and dropped by the manual's steps, and the reader is altered, while clients
// use every table. No request fails, no followed entry goes back in time, and no write is lost.
func TestMigrationUnderLoad(t *testing.T) {
	m := startMigration(t)
	m.edit.Store(new(func(p *person) { p.Fax = "1" }))
	stop := m.startClients()
	defer stop()

	m.alterTables("ADD phone text DEFAULT 'none'")
	m.wantEverywhere("has the added column", func(p person) bool { return p.Phone == "none" })
	m.release(func(p *person) { p.Fax, p.Phone = "1", "555" })
	m.alterTables("ALTER name TYPE varchar(40), ALTER n TYPE bigint")
	m.release(func(p *person) { p.Phone, p.Name = "555", "longer than five" })
	m.alterTables("DROP fax")
	m.wantEverywhere("lacks the dropped column", func(p person) bool { return p.Fax == "" })
	m.must(m.g.AlterReader(t.Context(), "shop", migrationSettings(", where: id > 0}, {table: later"), false))
	m.settle()

	stop()
	m.must(m.g.CheckDelivered(t.Context(), "shop"))
	all, err := m.g.VerifyReader(t.Context(), "shop")
	m.must(err)
	for _, c := range all {
		if c.Missing+c.Extra+c.Different+c.Changing > 0 {
			t.Errorf("%+v", c)
		}
	}
	var sum, widened int64
	m.must(m.db.QueryRow(t.Context(), "SELECT sum(n), count(*) FILTER (WHERE phone = '555' AND length(name) > 5) FROM owned").Scan(&sum, &widened))
	if sum != m.increments.Load() || widened == 0 {
		t.Errorf("the table has %d of %d increments, and %d rows with the new columns", sum, m.increments.Load(), widened)
	}
	t.Logf("%d requests", m.requests.Load())
}

func migrationSettings(more string) string {
	return "dsn: env:SHOP_DSN\ntables: [{table: missed, load: on-miss, lease: 1s}, {table: owned, owner: grid}, {table: followed" + more + "}]"
}

func startMigration(t *testing.T) *migration {
	t.Helper()
	server := &postgrestest.Shared{Settings: []string{"wal_level = logical", "fsync = off"}}
	m := &migration{T: t, spaces: map[string]*grid.Space[person]{}}
	t.Cleanup(func() { m.must(server.Close()) })
	dsn := server.Server(t).NewDatabase(t)
	t.Setenv("SHOP_DSN", dsn)
	var err error
	m.db, err = pgxpool.New(t.Context(), dsn+" default_query_exec_mode=simple_protocol")
	m.must(err)
	t.Cleanup(m.db.Close)
	for _, table := range append([]string{"later"}, migratedTables...) {
		_, err := m.db.Exec(t.Context(), fmt.Sprintf(`CREATE TABLE %s (id int PRIMARY KEY, n int, name varchar(5), fax text);
			INSERT INTO %[1]s SELECT generate_series(1, %d), 0, 'Ada', '0'`, table, migratedRows))
		m.must(err)
	}
	m.g, err = grid.Open(t.Context(), grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	m.must(err)
	t.Cleanup(func() { m.must(m.g.Close()) })
	m.must(m.g.AddReader(t.Context(), "shop", sinkkinds.Postgres, migrationSettings("")))
	m.wait()
	for _, table := range migratedTables {
		m.spaces[table], err = grid.OpenSpace[person](t.Context(), m.g, table)
		m.must(err)
	}
	return m
}

func (m *migration) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// startClients runs one client of each kind until stop is called or a request fails.
func (m *migration) startClients() (stop func()) {
	ctx := m.Context()
	view, err := grid.OpenView[person](ctx, m.g, "followed", grid.ViewOptions{})
	m.must(err)
	seen := map[int]int64{}
	clients := map[string]func(id int) error{
		"SQL": func(id int) error {
			_, err := m.db.Exec(ctx, "UPDATE "+migratedTables[rand.N(2)]+" SET n = n + 1 WHERE id = $1 OR id = 1", id)
			return err
		},
		"read": func(id int) error {
			id = []int{1, id}[id%2]
			p, err := m.spaces["followed"].Read(ctx, id)
			if err == nil && p.N < seen[id] {
				err = fmt.Errorf("key %d went back from %d to %d", id, seen[id], p.N)
			}
			seen[id] = p.N
			return err
		},
		"miss": func(id int) error { _, err := m.spaces["missed"].Read(ctx, id); return err },
		"count": func(id int) error {
			n, err := m.spaces["followed"].Count(ctx, nil)
			if err == nil && n != migratedRows {
				err = fmt.Errorf("there are %d entries", n)
			}
			_, unseen := view.Read(ctx, id)
			return errors.Join(err, unseen)
		},
		"update": func(id int) error {
			m.increments.Add(1)
			return m.spaces["owned"].Update(ctx, []int{1, id}[id%2], func(p *person) error { p.N++; (*m.edit.Load())(p); return nil })
		},
	}
	var running sync.WaitGroup
	var stopped atomic.Bool
	for name, request := range clients {
		running.Go(func() {
			for ; !stopped.Load(); time.Sleep(2 * time.Millisecond) {
				m.requests.Add(1)
				if err := request(1 + rand.N(migratedRows)); err != nil {
					m.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	return func() { stopped.Store(true); running.Wait() }
}

// release replaces the application, and waits until it has made 50 updates.
func (m *migration) release(edit func(*person)) {
	m.edit.Store(&edit)
	for enough := m.increments.Load() + 50; m.increments.Load() < enough && !m.Failed(); {
		time.Sleep(5 * time.Millisecond)
	}
}

func (m *migration) alterTables(change string) {
	m.Helper()
	for _, table := range migratedTables {
		_, err := m.db.Exec(m.Context(), "ALTER TABLE "+table+" "+change)
		m.must(err)
	}
	m.settle()
}

// settle waits for the reader, which must not have needed a new load.
func (m *migration) settle() {
	m.Helper()
	began := time.Now()
	m.wait()
	m.Logf("the reader took %v", time.Since(began))
	all, err := m.g.Readers(m.Context())
	if m.must(err); all[0].Reloaded != "" || len(all[0].Warnings) > 0 {
		m.Errorf("%+v", all[0])
	}
}

func (m *migration) wait() {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
	defer cancel()
	m.must(m.g.WaitReader(ctx, "shop"))
}

func (m *migration) wantEverywhere(what string, holds func(person) bool) {
	m.Helper()
	for table, s := range m.spaces {
		for p, err := range s.QueryWith(m.Context(), nil, grid.QueryOptions{AllowScan: true}) {
			if m.must(err); !holds(p) {
				m.Fatalf("not every entry of %s %s: %+v", table, what, p)
			}
		}
	}
}
