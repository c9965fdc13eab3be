package postgres_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// members are three partitions, each fed by a pump and a writer of its own. The clocks of the
// pumps run fast, so that they wait for other rows briefly.
type members struct {
	t       *testing.T
	sources [3]*sinktest.Source
	writers [3]*postgres.Writer
	pumps   [3]*datapump.Pump
}

func newMembers(t *testing.T, dsn string, mappings ...postgres.Mapping) *members {
	m, began := &members{t: t}, time.Now()
	for p := range space.PartitionID(3) {
		m.sources[p] = sinktest.NewSource(p, space.History{byte(p + 1)})
		for id := range mappings {
			m.sources[p].Define(space.ID(id + 1))
		}
		m.writers[p] = open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: mappings, Journal: true, OnSetBack: func() { m.pumps[p].Refence() }})
		pump, err := datapump.Open(datapump.Config{Sink: m.writers[p], EveryChange: true, Now: func() time.Time { return began.Add(15 * time.Since(began)) }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { pump.Close() })
		m.pumps[p] = pump
		if err := pump.Add(p, m.sources[p]); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func (m *members) flush() {
	m.t.Helper()
	for p, pump := range m.pumps {
		pump.Notify(space.PartitionID(p))
	}
	for _, pump := range m.pumps {
		flush(m.t, pump)
	}
}

// Rows that exchange unique values arrive, whichever members feed them, and keep their further
// columns and what refers to them. A value that the grid has twice stays refused until it is free.
func TestRowsExchangeUniqueValues(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec("SET TIME ZONE 'UTC'; CREATE TABLE seats (n int PRIMARY KEY); INSERT INTO seats SELECT generate_series(1, 9)")
	tables := []struct{ typ, constraint, index, value string }{
		{"integer", "UNIQUE", "", "%d"},
		{"integer", "UNIQUE NOT NULL CHECK (v > 0)", "", "%d"},
		{"integer", "UNIQUE NULLS NOT DISTINCT", "", "%d"},
		{"integer", "UNIQUE REFERENCES seats", "", "%d"},
		{"integer", "UNIQUE DEFERRABLE NOT NULL REFERENCES seats", "", "%d"},
		{"bigint", "UNIQUE NOT NULL CHECK (v <= 15)", "", "1%d"},
		{"integer", "UNIQUE NOT NULL CHECK (v BETWEEN 10 AND 50)", "", "%d0"},
		{"numeric", "NOT NULL", "(tenant, v)", "%d.5"},
		{"varchar(30)", "NOT NULL CHECK (v LIKE '%@%')", "(lower(v)) WHERE tenant > 0", "U%d@example.org"},
		{"uuid", "UNIQUE NOT NULL", "", "01234567-89ab-cdef-0123-456789abcde%d"},
		{"timestamptz", "UNIQUE NOT NULL", "", "2024-01-0%d 00:00:00+00"},
	}
	var mappings []postgres.Mapping
	for i, x := range tables {
		d.exec(fmt.Sprintf("CREATE TABLE t%d (%s, v %s %s, tenant int DEFAULT 1)", i, keyed, x.typ, x.constraint))
		if x.index != "" {
			d.exec(fmt.Sprintf("CREATE UNIQUE INDEX ON t%d %s", i, x.index))
		}
		mappings = append(mappings, mapped(i+1, fmt.Sprint("t", i), "v "+x.typ))
	}
	m := newMembers(t, dsn, mappings...)
	// The first three keys are in a partition each, the last two share one.
	keys, partitions := "abcde", []int{0, 1, 2, 0, 0}
	set := func(values ...int) {
		for i, x := range tables {
			for k, v := range values {
				writeIn(t, m.sources[partitions[k]], space.ID(i+1), keys[k:k+1], `{"v":"`+fmt.Sprintf(x.value, v)+`"}`)
			}
		}
		m.flush()
	}
	letters := func(n int) {
		t.Helper()
		eventually(t, fmt.Sprint(n, " dead letters"), func() bool { return one[int](d, "SELECT count(*) FROM spacegrid.dead_letter") == n })
	}
	set(1, 2, 3, 4, 5)
	d.exec(`CREATE TABLE notes (id text REFERENCES t1 ON DELETE CASCADE); INSERT INTO notes SELECT id FROM t1; UPDATE t1 SET tenant = 7`)
	write(t, m.sources[0], "twice", `{"v":2}`)
	after := []int{2, 3, 1, 5, 4}
	set(after...)
	letters(1)
	for i, x := range tables {
		var want []string
		for _, v := range after {
			want = append(want, fmt.Sprintf(x.value, v))
		}
		if got := d.lines(fmt.Sprintf("SELECT v::text FROM t%d ORDER BY id", i)); !slices.Equal(got, want) {
			t.Errorf("%s %s %s: the table has %q, want %q", x.typ, x.constraint, x.index, got, want)
		}
	}
	if n := one[int](d, "SELECT count(*) FROM notes JOIN t1 USING (id) WHERE tenant = 7"); n != len(keys) {
		t.Errorf("%d rows have kept their note and their further column", n)
	}

	take(m.sources[0], "a")
	m.flush()
	letters(0)
	if got := one[string](d, "SELECT id FROM t0 WHERE v = 2"); got != "twice" {
		t.Errorf("the value that became free belongs to %s", got)
	}
	for p, src := range m.sources {
		got := d.lines("SELECT count(*), count(DISTINCT seq) FROM spacegrid.journal WHERE partition = $1", p)
		if want := fmt.Sprintf("%d %[1]d", src.Last()); got[0] != want {
			t.Errorf("the journal of partition %d has %s changes and different ones, want %s", p, got, want)
		}
	}
	eventually(t, "the news to every member", func() bool {
		return !slices.ContainsFunc(m.pumps[:], func(p *datapump.Pump) bool { return p.Status().Partitions[0].DeadLetters > 0 })
	})
}

// Where a table allows no value in between, an exchange changes nothing until the constraint is
// deferrable. Then replaying one letter settles both.
func TestExchangeWithoutASpareValue(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec("CREATE TABLE t (" + keyed + ", v int NOT NULL UNIQUE CHECK (v IN (1, 2)))")
	m := newMembers(t, dsn, mapped(1, "t", "v integer"))
	for v := range 2 {
		write(t, m.sources[0], "x", fmt.Sprintf(`{"v":%d}`, 1+v))
		write(t, m.sources[1], "y", fmt.Sprintf(`{"v":%d}`, 2-v))
		m.flush()
	}
	for p := range m.pumps {
		m.pumps[p].Close()
		m.writers[p].Close()
	}
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{mapped(1, "t", "v integer")}})
	table := func() string { return strings.Join(d.lines("SELECT id, v FROM t ORDER BY id"), " ") }
	letters := deadLetters(t, w)
	if len(letters) != 2 || table() != "x1 y2" {
		t.Fatalf("the table has %s, the letters are %v", table(), letters)
	}
	d.exec("ALTER TABLE t DROP CONSTRAINT t_v_key, ADD UNIQUE (v) DEFERRABLE")
	if err := w.Replay(t.Context(), letters["x"].ID()); err != nil || len(deadLetters(t, w)) > 0 || table() != "x2 y1" {
		t.Errorf("after the replay the table has %s: %v", table(), err)
	}
}
