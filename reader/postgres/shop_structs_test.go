package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/tablemode"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

func tableOf[T any](s *shop, name string) *grid.Space[T] {
	s.Helper()
	opened, err := grid.OpenSpace[T](tablemode.With(s.bounded()), s.g, name)
	s.must(err)
	return opened
}

// Typed keys are those of the rows. A zero key is drawn where the table has a sequence, and is a key like any other elsewhere.
func TestTypedKeysOfTables(t *testing.T) {
	t.Parallel()
	type note struct {
		ID   int64  `grid:"id,key"`
		Text string `grid:"text"`
	}
	type seat struct {
		Section string `grid:"section,key"`
		No      int    `grid:"no,key"`
		Sold    bool   `grid:"sold"`
	}
	s := newShop(t, `CREATE TABLE notes (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, text text); CREATE TABLE plain (id int PRIMARY KEY, text text);
		CREATE TABLE seats (section text, no int, sold bool, PRIMARY KEY (section, no)); INSERT INTO seats VALUES ('a:\b', 7, false)`)
	s.read("{table: notes, owner: grid}, {table: plain, owner: grid}, {table: seats, owner: grid}")
	for _, name := range []string{"notes", "plain"} {
		notes := spaceOf[note](s, name)
		_, err := notes.Write(s.bounded(), note{Text: "a"})
		s.must(errors.Join(err, s.g.Transact(s.bounded(), func(tx *grid.Tx) error { return notes.In(tx).Write(note{Text: "b"}) })))
	}
	s.wantInTable("SELECT string_agg(id || text, ' ' ORDER BY id) FROM notes", "1a 2b")
	s.wantInTable("SELECT string_agg(id || text, ' ' ORDER BY id) FROM plain", "0b")
	seats := spaceOf[seat](s, "seats")
	s.must(seats.Update(s.bounded(), grid.Keys{`a:\b`, 7}, func(v *seat) error { v.Sold = true; return nil }))
	_, err := seats.Write(s.bounded(), seat{Section: "c:", No: 1})
	s.must(err)
	s.wantInTable("SELECT string_agg(concat(section, no, sold), ' ' ORDER BY section) FROM seats", `a:\b7t c:1f`)

	// The other ports take a missing key from the key fields.
	own := spaceOf[seat](s, "own")
	_, answer := s.http("POST", "own/entries", `{"section":"h:","no":1}`)
	s.mentions(answer, `"key":"h\\::1"`)
	_, answer = s.http("POST", "own/entries", `{"section":"h"}`)
	s.mentions(answer, "which is a part of its key")
	s.must(s.redis.Do(s.bounded(), "SPACE.WRITE", "own", "JSON", `{"section":"r","no":2}`).Err())
	_, err = own.Read(s.bounded(), grid.Keys{"r", 2})
	s.must(err)
}

// A second write of a value keeps the defaults that the first one has got. Only a program that has read them can clear them.
func TestSecondWriteKeepsDefaults(t *testing.T) {
	t.Parallel()
	type order struct {
		ID    int     `grid:"id,key,auto"`
		State *string `grid:"state,omitempty"`
		Total int     `grid:"total"`
	}
	s := newShop(t, `CREATE TABLE orders (id serial PRIMARY KEY, state text DEFAULT 'new', total int UNIQUE)`)
	s.read("{table: orders, owner: grid, constraints: true}")
	orders := tableOf[order](s, "orders")
	for i, between := range []func(*grid.Tx, int) error{
		func(*grid.Tx, int) error { return nil },
		func(tx *grid.Tx, _ int) error { return tx.CheckConstraints() },
		func(tx *grid.Tx, id int) error { _, err := orders.In(tx).Read(id); return err },
	} {
		s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
			var o order
			err := orders.In(tx).Insert(&o)
			o.Total = i + 1
			return errors.Join(err, between(tx, o.ID), orders.In(tx).Write(o))
		}))
	}
	s.wantInTable("SELECT string_agg(concat(total, state), ' ' ORDER BY total) FROM orders", "1new 2new 3")
}

type (
	stockBefore struct {
		ID  int `grid:"id,key"`
		Qty int `grid:"qty"`
	}
	stockAfter struct {
		ID  int `grid:"id,key"`
		Qty int `grid:"stock,was=qty"`
	}
)

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) count(part string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), part)
}

// After an undeclared rename, a table fails instead of reading zero. Another space warns, once.
func TestFieldWithoutColumn(t *testing.T) {
	t.Parallel()
	type lenient struct {
		ID  int `grid:"id,key"`
		Qty int `grid:"qty,optional"`
	}
	var log lockedBuffer
	s := openShop(t, postgres.Shared.Server(t), `CREATE TABLE owned (id int PRIMARY KEY, qty int); CREATE TABLE followed (LIKE owned INCLUDING ALL);
		INSERT INTO owned VALUES (1, 5); INSERT INTO followed VALUES (1, 5)`, grid.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	s.read("{table: owned, owner: grid}, {table: followed}")
	tables := []*grid.Space[stockBefore]{tableOf[stockBefore](s, "owned"), tableOf[stockBefore](s, "followed")}
	released, optional := spaceOf[stockBefore](s, "owned"), tableOf[lenient](s, "followed")
	s.sql("ALTER TABLE owned RENAME qty TO stock; ALTER TABLE followed RENAME qty TO stock")
	for _, table := range tables {
		var v stockBefore
		var err error
		s.eventually("a failed read", func() bool { v, err = table.Read(s.bounded(), 1); return err != nil || v.Qty != 5 })
		s.mentions(fmt.Sprint(err), `has no column "qty"`, "was=qty")
	}
	s.must(s.g.WaitReader(s.bounded(), "shop"))
	_, err := tables[0].Write(s.bounded(), stockBefore{ID: 2})
	s.mentions(fmt.Sprint(err), `has no column "qty"`)
	for range 2 {
		_, first := released.Read(s.bounded(), 1)
		_, second := optional.Read(s.bounded(), 1)
		s.must(errors.Join(first, second))
	}
	if n := log.count("without a column is read as zero"); n != 1 {
		t.Errorf("%d warnings", n)
	}
	// The tag repairs it afterwards, also for a version that is rolled back.
	for _, name := range []string{"owned", "followed"} {
		after, first := tableOf[stockAfter](s, name).Read(s.bounded(), 1)
		before, second := tableOf[stockBefore](s, name).Read(s.bounded(), 1)
		if s.must(errors.Join(first, second)); after.Qty != 5 || before.Qty != 5 {
			t.Errorf("%s: read %+v and %+v", name, after, before)
		}
	}
}

var stockTables = []string{"owned", "shared"}

// sell runs a version until stop is called. It counts its rounds, each of which adds 2 to the first row of each of stockTables.
func sell[T stockBefore | stockAfter](s *shop, field string, rounds *atomic.Int64) (stop func()) {
	followed, written := tableOf[T](s, "followed"), []*grid.Space[T]{tableOf[T](s, stockTables[0]), tableOf[T](s, stockTables[1])}
	round := func(ctx context.Context) (err error) {
		for _, table := range append([]*grid.Space[T]{followed}, written...) {
			page, failed := table.QueryPage(ctx, grid.Where(field+" >= 5"), grid.QueryOptions{OrderBy: field})
			if err = errors.Join(err, failed); len(page.Values) != 2 || stockBefore(page.Values[0]).Qty < 5 {
				return fmt.Errorf("a query finds %+v: %w", page.Values, err)
			}
		}
		for _, table := range written {
			_, failed := table.Change(ctx, 1, grid.Add(field, 1))
			err = errors.Join(err, failed, table.Update(ctx, 1, func(v *T) error { *v = T(stockBefore{1, stockBefore(*v).Qty + 1}); return nil }))
		}
		return err
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	ctx := s.bounded()
	running.Go(func() {
		for ; !stopped.Load(); rounds.Add(1) {
			if err := round(ctx); err != nil {
				s.Errorf("%T: %v", *new(T), err)
				stopped.Store(true)
			}
		}
	})
	stop = func() { stopped.Store(true); running.Wait() }
	s.Cleanup(stop)
	return stop
}

// A field and its column are renamed under load, with a rollback of the program and then of the table. No request fails or
// reads zero, and the tables get every write.
func TestRenameUnderLoad(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE owned (id int PRIMARY KEY, qty int NOT NULL DEFAULT 5 CHECK (qty > 0)); CREATE TABLE shared (LIKE owned INCLUDING ALL);
		CREATE TABLE followed (LIKE owned INCLUDING ALL); INSERT INTO owned VALUES (1), (2); INSERT INTO shared TABLE owned; INSERT INTO followed TABLE owned`)
	s.read("{table: owned, owner: grid, enforce: true, constraints: true}, {table: shared, owner: shared}, {table: followed}")
	var rounds atomic.Int64
	progress := func() {
		since := rounds.Load()
		s.eventually("more requests", func() bool { return rounds.Load() > since+3 || t.Failed() })
	}
	migrate := func(from, to string, value int) {
		for _, table := range []string{"owned", "shared", "followed"} {
			s.sql(fmt.Sprintf("ALTER TABLE %s RENAME %s TO %s", table, from, to))
		}
		s.sql(fmt.Sprintf("UPDATE followed SET %s = %d WHERE id = 2; UPDATE shared SET %[1]s = %[2]d WHERE id = 2", to, value))
		s.must(s.g.WaitReader(s.bounded(), "shop"))
		s.must(s.g.FlushSink(s.bounded(), "shop"))
		for _, table := range []string{"shared", "followed"} {
			if v, err := tableOf[stockBefore](s, table).Read(s.bounded(), 2); err != nil || v.Qty != value {
				t.Errorf("%s has %+v after an SQL update to %d: %v", table, v, value, err)
			}
		}
	}
	stopOld := sell[stockBefore](s, "qty", &rounds)
	progress()
	stopNew := sell[stockAfter](s, "stock", &rounds)
	progress()
	stopOld()
	migrate("qty", "stock", 70)
	// The table's constraints name the new column, and go on to check the stored field.
	s.sql("ALTER TABLE owned ADD CONSTRAINT room CHECK (stock < 1000000)")
	owned := tableOf[stockAfter](s, "owned")
	s.eventually("the new constraint", func() bool {
		def, err := s.g.Describe(s.bounded(), "owned")
		return err == nil && slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return c.Name == "room" })
	})
	for qty, name := range map[int]string{-1: "owned_qty_check", 1000000: "room"} {
		_, err := owned.Write(s.bounded(), stockAfter{3, qty})
		s.mentions(fmt.Sprint(err), name)
	}
	stopOld = sell[stockBefore](s, "qty", &rounds)
	progress()
	stopNew()
	progress()
	stopOld()
	for _, table := range stockTables {
		s.wantInTable("SELECT stock FROM "+table+" WHERE id = 1", fmt.Sprint(5+2*rounds.Load()))
	}
	s.must(s.g.WaitReader(s.bounded(), "shop"))
	report, err := s.g.VerifyReader(s.bounded(), "shop")
	s.must(err)
	for _, table := range report {
		if table.Compared != 2 || table.Missing+table.Extra+table.Different > 0 {
			t.Errorf("verify: %+v", table)
		}
	}
	stopOld, stopNew = sell[stockBefore](s, "qty", &rounds), sell[stockAfter](s, "stock", &rounds)
	migrate("stock", "qty", 80)
	stopOld()
	stopNew()
	for _, table := range stockTables {
		s.wantInTable("SELECT qty FROM "+table+" WHERE id = 1", fmt.Sprint(5+2*rounds.Load()))
	}
}
