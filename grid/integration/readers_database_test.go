package integration_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

var errAway = errors.New("the database is away")

// row is a row of the only table, and an entry of the space "items".
type row struct {
	ID   string `grid:"id,key"`
	N    int    `grid:"n"`
	Text string `grid:"text,omitempty"`
}

// database is a source in memory, with one table and one slot. Unlike a real one it runs in virtual
// time, and can be stopped at an exact point.
type database struct {
	marks *sinktest.Memory // the watermarks of its sink

	mu sync.Mutex
	databaseState
}

type databaseState struct {
	rows      map[string][]byte
	log       []source.Event
	head      source.Position
	slot      source.Position // what is confirmed; 0 if there is no slot
	away      bool
	estimate  int64
	afterScan func(ctx context.Context) // runs when a scan has returned half of the rows
	stale     bool                      // what Migrate says of the table
	afterPage func()                    // runs when a page has been read
	afterRead func()                    // runs when a look-up has read its rows

	loads, lookups int
	written        []string // keys that the sink has written or deleted
}

func newDatabase(rows int) *database {
	d := &database{marks: sinktest.NewMemory(), databaseState: databaseState{rows: map[string][]byte{}, head: 1}}
	for i := range rows {
		d.rows[strconv.Itoa(i)] = encode(row{ID: strconv.Itoa(i), N: i})
	}
	return d
}

func encode(r row) []byte {
	value, err := grid.Marshal(r)
	if err != nil {
		panic(err)
	}
	return value
}

func put(r row) source.Event {
	return source.Event{Op: source.Put, Row: source.Row{Key: []byte(r.ID), Value: encode(r)}}
}

func del(key string) source.Event {
	return source.Event{Op: source.Delete, Row: source.Row{Key: []byte(key)}}
}

// with runs fn under the lock.
func (d *database) with(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

// state returns a copy of the state.
func (d *database) state() (s databaseState) {
	d.with(func() { s = d.databaseState; s.rows = maps.Clone(s.rows) })
	return s
}

// commit runs a transaction.
func (d *database) commit(events ...source.Event) {
	d.with(func() {
		d.head++
		for _, e := range append(events, source.Event{Op: source.Commit}) {
			switch e.At = d.head; e.Op {
			case source.Put:
				d.rows[string(e.Key)] = e.Value
			case source.Delete:
				delete(d.rows, string(e.Key))
			case source.Truncate:
				clear(d.rows)
			case source.Commit:
			}
			d.log = append(d.log, e)
		}
	})
}

// configure gives a member the kinds of reader and sink of the database.
func (d *database) configure(c *grid.Config) {
	c.Partitions = 4
	c.Readers = map[string]grid.ReaderKind{"test": {
		Tables: func(config string) (tables []source.Table, err error) {
			err = json.Unmarshal([]byte(config), &tables) //nolint:musttag // the settings use the names of the fields
			return tables, err
		},
		Open:      func(s source.Settings) (source.Source, error) { return connection{d, s.Config}, nil },
		WriteBack: func(string) (string, string, error) { return "table", "", nil },
	}}
	if c.Sinks == nil {
		c.Sinks = map[string]grid.SinkKind{}
	}
	c.Sinks["table"] = grid.SinkKind{EveryChange: true, Open: func(context.Context, grid.SinkSettings) (datapump.Sink, error) {
		return tableSink{d.marks, d}, nil
	}}
}

// tableSink writes changes to the table.
type tableSink struct {
	*sinktest.Memory
	d *database
}

func (s tableSink) Apply(ctx context.Context, b *datapump.Batch) error {
	if err := s.Memory.Apply(ctx, b); err != nil {
		return err
	}
	s.d.with(func() {
		for i := range b.Sections {
			for _, c := range b.Sections[i].Changes {
				switch {
				case c.Op == space.Written, c.Op == space.Updated:
					s.d.rows[string(c.Key)] = slices.Clone(c.Value)
				case c.Cause == space.Deleted, c.Cause == space.Taken:
					delete(s.d.rows, string(c.Key))
				default:
					continue
				}
				s.d.written = append(s.d.written, string(c.Key))
			}
		}
	})
	return nil
}

// connection implements source.Source.
type connection struct {
	*database
	config string
}

func (c connection) err() (err error) {
	c.with(func() {
		if c.away {
			err = errAway
		}
	})
	return err
}

func (c connection) Check(context.Context) (string, []source.Description, error) {
	s := c.state()
	return c.config, []source.Description{{Key: "id", Rows: int64(len(s.rows)), Bytes: s.estimate}}, c.err()
}

func (c connection) Snapshot(_ context.Context, restart bool) (source.Snapshot, error) {
	if err := c.err(); err != nil {
		return nil, err
	}
	var s snapshot
	c.with(func() {
		if s.rows, s.afterScan = maps.Clone(c.rows), c.afterScan; restart {
			c.loads++
			c.slot, s.at = c.head, c.head
		}
	})
	return &s, nil
}

func (c connection) Follow(ctx context.Context, from source.Position, state []byte, confirmed func() source.Position, fn func(*source.Event) error) error {
	if string(state) != "state" {
		return fmt.Errorf("the state is %q", state)
	}
	next := 0
	for ctx.Err() == nil {
		var events []source.Event
		var err error
		c.with(func() {
			if c.slot == 0 || next == 0 && c.slot > from {
				err = fmt.Errorf("the slot is at %d: %w", c.slot, source.ErrPositionLost)
				return
			}
			c.slot, events, next = max(c.slot, confirmed()), c.log[next:], len(c.log)
		})
		if err := cmp.Or(c.err(), err); err != nil {
			return err
		}
		for _, e := range events {
			if e.At > from {
				if err := fn(&e); err != nil {
					return err
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

func (c connection) Lookup(_ context.Context, _ int, keys [][]byte) (rows []source.Row, err error) {
	var afterRead func()
	c.with(func() {
		c.lookups, afterRead = c.lookups+1, c.afterRead
		for _, key := range keys {
			if value, ok := c.rows[string(key)]; ok {
				rows = append(rows, source.Row{Key: key, Value: value})
			}
		}
	})
	if afterRead != nil {
		afterRead()
	}
	return rows, c.err()
}

func (c connection) Layouts(context.Context) ([]source.Layout, error) {
	return []source.Layout{{}}, c.err()
}

func (c connection) Migrate(_ context.Context, state []byte, stale []bool) (source.Migration, error) {
	stale[0] = stale[0] || c.state().stale
	return source.Migration{Stale: stale, Begun: state, Done: state}, c.err()
}

func (c connection) Page(_ context.Context, _ int, _ [][]byte) (rows []source.Row, _ [][]byte, _ error) {
	s := c.state()
	for key, value := range s.rows {
		rows = append(rows, source.Row{Key: []byte(key), Value: value})
	}
	if s.afterPage != nil {
		s.afterPage()
	}
	return rows, nil, c.err()
}

func (c connection) Compare(_ context.Context, _ int, pairs []source.Pair) (source.Differences, error) {
	return source.Differences{Fields: slices.Repeat([][]string{{"n"}}, len(pairs))}, c.err()
}

func (c connection) Log(context.Context) (log source.Log, err error) {
	c.with(func() { log = source.Log{Head: c.head, Retained: int64(c.head - c.slot)} })
	if err := c.err(); err != nil {
		return source.Log{}, err
	}
	return log, nil
}

func (c connection) Remove(context.Context) error {
	err := c.err()
	if err == nil {
		c.with(func() { c.slot = 0 })
	}
	return err
}

func (connection) Close() error { return nil }

type snapshot struct {
	rows      map[string][]byte
	at        source.Position
	afterScan func(context.Context)
}

func (s *snapshot) Position() source.Position { return s.at }
func (*snapshot) State() []byte               { return []byte("state") }
func (*snapshot) Close() error                { return nil }

func (s *snapshot) Scan(ctx context.Context, _ int, fn func(*source.Row) error) error {
	for i, key := range slices.Sorted(maps.Keys(s.rows)) {
		if i == len(s.rows)/2 && s.afterScan != nil {
			s.afterScan(ctx)
		}
		if err := cmp.Or(ctx.Err(), fn(&source.Row{Key: []byte(key), Value: s.rows[key]})); err != nil {
			return err
		}
	}
	return nil
}

// settings returns those of a reader of the table.
func settings(owner source.Owner, onMiss bool, lease time.Duration) string {
	return fmt.Sprintf(`[{"Name":"t","Space":"items","Owner":%q,"OnMiss":%t,"Lease":%d}]`, owner, onMiss, lease)
}

// add adds the reader "shop", and returns its space.
func add(t *testing.T, g *grid.Grid, config string) *grid.Space[row] {
	t.Helper()
	must(t, g.AddReader(t.Context(), "shop", "test", config))
	return openItems(t, g)
}

func openItems(t *testing.T, g *grid.Grid) *grid.Space[row] {
	t.Helper()
	items, err := grid.OpenSpace[row](t.Context(), g, "items")
	must(t, err)
	return items
}

func wait(t *testing.T, g *grid.Grid) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	must(t, g.WaitReader(ctx, "shop"))
}

func status(t *testing.T, g *grid.Grid) grid.ReaderStatus {
	t.Helper()
	all, err := g.Readers(t.Context())
	must(t, err)
	return all[0]
}

// wantEqual waits for the reader, and fails unless the space has exactly the table's rows.
func wantEqual(t *testing.T, g *grid.Grid, d *database) {
	t.Helper()
	wait(t, g)
	got := map[string][]byte{}
	for e, err := range g.Query(t.Context(), "items", nil, grid.QueryOptions{AllowScan: true}) {
		must(t, err)
		got[string(e.Key)] = e.Value
	}
	if want := d.state().rows; !maps.EqualFunc(got, want, slices.Equal) {
		t.Fatalf("the space differs from the table: %d entries, %d rows", len(got), len(want))
	}
}

// wantRead fails unless a key has the number n, or fails with the error want.
func wantRead(t *testing.T, items *grid.Space[row], key string, n int, want error) {
	t.Helper()
	if r, err := items.Read(t.Context(), key); !errors.Is(err, want) || r.N != n {
		t.Errorf("key %s: %+v, %v; want %d, %v", key, r, err, n, want)
	}
}
