package postgres

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

const patience = time.Minute

// The synchronous standby never connects, so a session that asks for it hangs in its commit.
var shared = postgrestest.Shared{Settings: []string{
	"wal_level = logical", "fsync = off", "max_replication_slots = 40", "max_wal_senders = 40", "max_connections = 250", "autovacuum = off",
	"synchronous_standby_names = 'absent'", "synchronous_commit = local",
}}

// TestMain runs four tests at a time, unless -parallel says otherwise. They mostly wait, and more could use up the
// connections of their server.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	code := m.Run()
	if err := shared.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// fixture is a database of its own, with an administrator's session.
type fixture struct {
	testing.TB
	dsn  string
	conn *pgx.Conn
}

func newFixture(tb testing.TB, schema string) *fixture {
	f := connect(tb, shared.Server(tb).NewDatabase(tb))
	f.exec(schema)
	return f
}

func connect(tb testing.TB, dsn string) *fixture {
	conn, err := pgx.Connect(tb.Context(), dsn)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { disconnect(conn.PgConn()) })
	return &fixture{tb, dsn, conn}
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) exec(statements ...string) {
	f.Helper()
	for _, sql := range statements {
		_, err := f.conn.Exec(f.Context(), sql)
		f.must(err)
	}
}

func (f *fixture) number(sql string, args ...any) (n int64) {
	f.Helper()
	f.must(f.conn.QueryRow(f.Context(), sql, args...).Scan(&n))
	return n
}

func (f *fixture) eventually(what string, done func() bool) {
	f.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatalf("timed out waiting for %s", what)
		}
	}
}

// wantError requires an error that mentions each of the parts.
func (f *fixture) wantError(err error, parts ...string) {
	f.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			f.Errorf("the error does not mention %q: %v", part, err)
		}
	}
}

// open opens a source without checking it. The settings need no dsn.
func (f *fixture) open(dsn, settings string) *database {
	f.Helper()
	if !strings.HasPrefix(settings, "dsn:") {
		settings = "dsn: env:DSN\n" + settings
	}
	s, err := Kind(func(string) (string, error) { return dsn, nil }).Open(source.Settings{Cluster: "test", Name: "Shop-1", Config: settings})
	f.must(err)
	f.Cleanup(func() { s.Close() })
	db := s.(*database)
	db.interval = 20 * time.Millisecond
	return db
}

// add opens a source with the settings that its check has resolved, as the grid does.
func (f *fixture) add(settings string) *database {
	f.Helper()
	resolved, _, err := f.open(f.dsn, settings).Check(f.Context())
	f.must(err)
	return f.open(f.dsn, resolved)
}

// mirror applies a load and its events to a map, in the place of the grid.
type mirror struct {
	*fixture
	db        *database
	state     []byte
	confirmed atomic.Uint64
	ended     chan error
	cancel    context.CancelFunc

	mu       sync.Mutex
	rows     map[string]string // "table/key" to JSON
	events   []string
	position source.Position
}

// load takes the snapshot, runs the statements, and only then scans.
func (f *fixture) load(db *database, meanwhile ...string) *mirror {
	f.Helper()
	s, err := db.Snapshot(f.Context(), true)
	f.must(err)
	defer s.Close()
	f.exec(meanwhile...)
	return &mirror{fixture: f, db: db, state: s.State(), position: s.Position(), rows: f.scan(db, s)}
}

func (f *fixture) scan(db *database, s source.Snapshot) map[string]string {
	rows := map[string]string{}
	for i := range db.config.Tables {
		f.must(s.Scan(f.Context(), i, func(row *source.Row) error {
			rows[fmt.Sprintf("%d/%s", i, row.Key)] = show(row)
			return nil
		}))
	}
	return rows
}

func show(row *source.Row) string {
	if row.Err != nil {
		return "error: " + row.Err.Error()
	}
	text, err := msgp.AppendJSON(nil, row.Value)
	if err != nil {
		return fmt.Sprintf("%x", row.Value)
	}
	return string(text)
}

// migrate does what the grid does after source.ErrTablesChanged, and returns whether a table was stale.
// It leaves the mirror following.
func (m *mirror) migrate() (stale bool) {
	m.Helper()
	for again := true; again; {
		migration, err := m.db.Migrate(m.Context(), m.state, make([]bool, len(m.db.config.Tables)))
		m.must(err)
		m.state, stale, again = migration.Begun, slices.Contains(migration.Stale, true), false
		m.follow().catchUp()
		for i := range migration.Stale {
			again = again || migration.Stale[i] && !m.readPages(i)
		}
		if again {
			m.end()
		} else {
			m.state = migration.Done
		}
	}
	return stale
}

// readPages replaces the rows of a table, unless it has changed meanwhile.
func (m *mirror) readPages(table int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rows, func(id, _ string) bool { return strings.HasPrefix(id, fmt.Sprintf("%d/", table)) })
	for after := [][]byte(nil); ; {
		rows, next, err := m.db.Page(m.Context(), table, after)
		if errors.Is(err, source.ErrTablesChanged) {
			return false
		}
		m.must(err)
		for i := range rows {
			m.rows[fmt.Sprintf("%d/%s", table, rows[i].Key)] = show(&rows[i])
		}
		if after = next; next == nil {
			return true
		}
	}
}

// follow starts following from the mirror's position.
func (m *mirror) follow() *mirror {
	ctx, cancel := context.WithCancel(m.Context())
	ended, from, state := make(chan error, 1), m.position, m.state
	m.ended, m.cancel = ended, cancel
	var running sync.WaitGroup
	running.Go(func() {
		ended <- m.db.Follow(ctx, from, state, func() source.Position { return source.Position(m.confirmed.Load()) }, m.apply)
	})
	m.Cleanup(running.Wait)
	return m
}

func (m *mirror) apply(e *source.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.At <= m.position {
		m.Errorf("an event at %d follows the commit at %d", e.At, m.position)
	}
	id := fmt.Sprintf("%d/%s", e.Table, e.Key)
	switch e.Op {
	case source.Put:
		m.rows[id], m.events = show(&e.Row), append(m.events, "put "+id)
	case source.Delete:
		delete(m.rows, id)
		m.events = append(m.events, "delete "+id)
	case source.Truncate:
		maps.DeleteFunc(m.rows, func(key, _ string) bool { return strings.HasPrefix(key, id) })
		m.events = append(m.events, "truncate "+id)
	case source.Commit:
		m.position = e.At
	}
	return nil
}

// catchUp waits for the head of the log, and returns the events since the last call.
func (m *mirror) catchUp() string {
	m.Helper()
	log, err := m.db.Log(m.Context())
	m.must(err)
	m.eventually("the head of the log", func() bool {
		select {
		case err := <-m.ended:
			m.Fatalf("following has ended: %v", err)
		default:
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.position >= log.Head
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	events := strings.Join(m.events, ", ")
	m.events = nil
	return events
}

// expect runs a statement, and requires these events and rows equal to a new scan.
func (m *mirror) expect(sql, events string) {
	m.Helper()
	m.exec(sql)
	if got := m.catchUp(); got != events {
		m.Errorf("%s\n got: %s\nwant: %s", sql, got, events)
	}
	m.requireEqual()
}

func (m *mirror) requireEqual() {
	m.Helper()
	s, err := m.db.Snapshot(m.Context(), false)
	m.must(err)
	defer s.Close()
	want := m.scan(m.db, s)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(m.rows))) {
		if m.rows[id] != want[id] {
			m.Fatalf("row %s\nfollowed: %.300s\n scanned: %.300s", id, m.rows[id], want[id])
		}
	}
}

// end waits until following has ended, and returns why.
func (m *mirror) end() error {
	m.Helper()
	select {
	case err := <-m.ended:
		return err
	case <-time.After(patience):
		m.Fatal("following goes on")
		return nil
	}
}

func (m *mirror) stop() {
	m.cancel()
	m.end()
}
