package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// Writes without a key take ids from the table's sequence, so they never collide with SQL inserts.
func TestWritesWithoutKeys(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"serial", "bigint GENERATED ALWAYS AS IDENTITY", "int DEFAULT nextval('common')"} {
		t.Run(key, func(t *testing.T) {
			s := newShop(t, "CREATE SEQUENCE common; CREATE TABLE orders (id "+key+" PRIMARY KEY, via text); INSERT INTO orders (via) VALUES ('sql')")
			s.read("{table: orders, owner: grid}")
			_, answer := s.http("POST", "orders/entries", `{"via":"http"}`)
			s.mentions(answer, `"key":"2"`)
			for range 40 {
				s.http("POST", "orders/entries", `[{"via":"batch"},{"id":null,"via":"batch"}]`)
				s.sql("INSERT INTO orders (via) VALUES ('sql')")
			}
			_, first := s.http("POST", "orders/entries", `{"via":"once"}`, "Idempotency-Key", "a")
			if status, again := s.http("POST", "orders/entries", `{"via":"once"}`, "Idempotency-Key", "a"); again != first || status != http.StatusCreated {
				t.Errorf("a repeat has the status %d and %s, after %s", status, again, first)
			}
			reply, err := s.redis.Do(s.bounded(), "SPACE.WRITE", "orders", "JSON", `{"via":"redis"}`).Slice()
			s.must(err)
			s.wantInTable("SELECT id FROM orders WHERE via = 'redis'", fmt.Sprint(reply[0]))
			s.wantInTable("SELECT string_agg(concat(via, n), ' ' ORDER BY via) FROM (SELECT via, count(*) n FROM orders GROUP BY 1) x", "batch80 http1 once1 redis1 sql41")
		})
	}
}

// A drawn id never replaces a row or an entry, and a table without a sequence says so.
func TestIDsThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	s := newShop(t, "CREATE TABLE orders (id serial PRIMARY KEY, via text); INSERT INTO orders VALUES (1, 'explicit'); CREATE TABLE plain (id int PRIMARY KEY)")
	s.read("{table: orders, owner: grid}, {table: plain, owner: grid}")
	_, answer := s.http("POST", "orders/entries", `{"via":"drawn"}`)
	s.mentions(answer, `"key":"2"`)
	s.http("POST", "orders/entries", `{"id":3,"via":"chosen"}`)
	_, answer = s.http("POST", "orders/entries", `{"via":"drawn"}`)
	s.mentions(answer, "EXISTS")
	s.wantInTable("SELECT string_agg(via, ' ' ORDER BY id) FROM orders", "explicit drawn chosen")
	status, answer := s.http("POST", "plain/entries", `{}`)
	if s.mentions(answer, "has no sequence"); status != http.StatusBadRequest {
		t.Errorf("status %d", status)
	}
}

// A transaction or a handler draws ids for an order and its lines, while others do the same.
func TestIDsInTransactions(t *testing.T) {
	t.Parallel()
	type line struct {
		ID    int64 `grid:"id,key"`
		Order int64 `grid:"parent"`
	}
	const writers, each = 4, 50
	s := newShop(t, "CREATE TABLE notes (id serial PRIMARY KEY, text text); CREATE TABLE lines (id bigserial PRIMARY KEY, parent int)")
	s.read("{table: notes, owner: grid}, {table: lines, owner: grid}")
	u := processingunit.New("orders")
	orders, lines := processingunit.Space[note](u, "notes"), processingunit.Space[line](u, "lines")
	place := func(tx *grid.Tx) error {
		order, err := orders.In(tx).NextID()
		id, failed := lines.In(tx).NextID()
		return errors.Join(err, failed, orders.In(tx).Write(note{ID: int(order)}), lines.In(tx).Write(line{id, order}))
	}
	method := processingunit.Method[personKey, int]{Unit: "orders", Name: "place"}
	method.HandleAcross(u, func(_ context.Context, tx *grid.Tx, _ personKey) (int, error) { return 0, place(tx) })
	draw := processingunit.Method[personKey, int64]{Unit: "orders", Name: "draw"}
	draw.Handle(u, func(_ context.Context, tx *grid.Tx, _ personKey) (int64, error) { return orders.In(tx).NextID() })
	ctx := s.bounded()
	s.must(u.Deploy(ctx, s.g))
	if id, err := draw.Call(ctx, s.g, personKey{}); id != 1 || err != nil {
		t.Errorf("a handler draws %d, %v", id, err)
	}
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			for range each {
				_, err := method.Call(ctx, s.g, personKey{w})
				if err = errors.Join(err, s.g.Transact(ctx, place)); err != nil {
					t.Errorf("an order has failed: %v", err)
				}
			}
		})
	}
	writing.Wait()
	s.wantInTable("SELECT count(DISTINCT parent) FROM lines JOIN notes ON notes.id = parent", strconv.Itoa(2*writers*each))
}

// With several groups, a transaction draws ids of the group of the entry that it has read.
func TestIDsFallIntoTheGroupOfTheirTransaction(t *testing.T) {
	const draws = 600
	s := openShop(t, postgres.Shared.Server(t), "CREATE TABLE notes (id serial PRIMARY KEY, text text)", grid.Config{Groups: 2})
	s.read("{table: notes, owner: grid}")
	notes, table := spaceOf[note](s, "notes"), engine.Router(s.g).State().Table
	groupOf := func(key string) cluster.GroupID { return table[space.PartitionOf([]byte(key), len(table))] }
	own, seen := 0, map[int64]bool{}
	for i := range draws {
		key := "item" + strconv.Itoa(i)
		s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
			if err := tx.Write("default", grid.Entry{Key: []byte(key), Value: []byte("sold")}); err != nil {
				return err
			}
			id, err := notes.In(tx).NextID()
			if seen[id] = true; groupOf(strconv.FormatInt(id, 10)) == groupOf(key) {
				own++
			}
			return errors.Join(err, notes.In(tx).Write(note{ID: int(id)}))
		}))
	}
	if len(seen) < draws || own < draws*3/4 { // by chance, half would
		t.Errorf("%d transactions drew %d ids, %d of their own group", draws, len(seen), own)
	}
	s.wantInTable("SELECT count(*) FROM notes", strconv.Itoa(draws))
}

// A reserve outlasts a crash of the database, which does not give its ids out again. Its end raises an alarm, and every
// port names the database.
func TestIDsAndAnOutage(t *testing.T) {
	t.Parallel()
	own := postgrestest.Shared{Settings: []string{"synchronous_commit = off", "wal_writer_delay = 10s"}}
	t.Cleanup(func() { _ = own.Close() }) // the server may be stopped
	server := own.Server(t)
	s := openShop(t, server, "SET synchronous_commit = on; CREATE TABLE notes (id serial PRIMARY KEY, text text)", grid.Config{})
	s.read("{table: notes, owner: grid, id_reserve: 500}")
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	notes := spaceOf[note](s, "notes")
	last, err := notes.NextID(s.bounded())
	s.must(errors.Join(err, server.Kill()))
	for id := last; err == nil; id, err = notes.NextID(s.bounded()) {
		last = id
	}
	if s.mentions(err.Error(), "nothing was written", "the database of reader shop"); last < 500 || !errors.Is(err, grid.ErrUnavailable) {
		t.Errorf("after id %d: %v", last, err)
	}
	_, answer := s.http("POST", "notes/entries", `{"text":"late"}`)
	s.mentions(answer, "the database of reader shop")
	s.mentions(fmt.Sprint(s.redis.Do(s.bounded(), "SPACE.WRITE", "notes", "JSON", `{"text":"late"}`).Err()), "no ids in reserve")
	s.eventually("the alarm", func() bool { return strings.Contains(s.reader().IDTrouble, "table notes has 0 of 500 left") })
	s.must(server.Restart())
	if again := s.sql(fmt.Sprintf("SELECT nextval('notes_id_seq') <= %d", last)); again != "f" {
		t.Errorf("the database gives out an id up to %d again", last)
	}
	s.eventually("ids", func() bool { _, err := notes.NextID(s.bounded()); return err == nil })
	s.eventually("the end of the alarm", func() bool { return s.reader().IDTrouble == "" })
}
