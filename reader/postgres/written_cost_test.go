package postgres_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// These select statements in pg_stat_statements.
const (
	anyStatement = "true"
	batchWrite   = "query LIKE 'UPDATE %watermark w SET epoch%'"
	rowLookup    = "query LIKE '%AS keys(%'"
	activityPoll = "query LIKE '%pg_get_replication_slots%'"
	flushCheck   = "query LIKE 'SELECT w.partition, w.history, w.epoch%'"
	description  = "query LIKE '%pg_table_size%'"
	snapshot     = "query LIKE 'BEGIN ISOLATION LEVEL REPEATABLE READ%'"
)

// onCountingServer is onSingle on a server of its own, which counts its statements.
func onCountingServer(t *testing.T, schema, tables string) *owned {
	t.Helper()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off", "autovacuum = off", "shared_preload_libraries = pg_stat_statements")
	t.Cleanup(func() { _ = server.Close() })
	return newWritten(t, openSingle(t), server.DSN("postgres"), "CREATE EXTENSION pg_stat_statements; "+schema, tables)
}

func (o *owned) resetStatements() { o.sql("SELECT pg_stat_statements_reset()") }

// statements counts those since the last reset that meet a condition, apart from the test's own.
func (o *owned) statements(condition string) int {
	o.Helper()
	n, err := strconv.Atoi(o.sql("SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%' AND " + condition))
	o.must(err)
	return n
}

func (o *owned) listStatements() string {
	return o.sql(`SELECT string_agg(calls || ' ' || left(regexp_replace(query, '\s+', ' ', 'g'), 100), E'\n' ORDER BY calls DESC) FROM pg_stat_statements
		WHERE query NOT LIKE '%pg_stat_statements%'`)
}

// A thousand sales on the schema of the guide cost the database a few batches, and no row is read back. A slower machine
// makes more batches and polls, so the limits are per batch and per second.
func TestStatementsOfAThousandSales(t *testing.T) {
	t.Parallel()
	const (
		sales = 1000
		// Besides those of every 100 ms, there are batches for the first sale, for the flush, and while their size grows.
		extraBatches = 4
		perBatch     = 30
		perSecond    = 10
		perFlush     = 20
	)
	o := onCountingServer(t, `
		CREATE TABLE seats (section text, number integer, price numeric(8,2) NOT NULL, PRIMARY KEY (section, number));
		CREATE TABLE customers (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email text NOT NULL UNIQUE);
		CREATE TABLE orders (
			id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer_id bigint NOT NULL REFERENCES customers,
			section text NOT NULL, number integer NOT NULL, price numeric(8,2) NOT NULL, status text NOT NULL,
			FOREIGN KEY (section, number) REFERENCES seats, CONSTRAINT one_order_per_seat UNIQUE (section, number));
		INSERT INTO seats SELECT 'stalls', n, 49.50 FROM generate_series(0, 1000) n`,
		"{table: seats}, {table: customers, owner: grid, follow: true, constraints: true}, {table: orders, owner: grid, follow: true, constraints: true}")
	sell := func(n int) {
		id := 1<<40 + n // beyond the reserve of ids
		o.commit(fmt.Sprintf(`customers %d {"id": %[1]d, "email": "%[1]d@example.com"}`, id),
			fmt.Sprintf(`orders %d {"id": %[1]d, "customer_id": %[1]d, "section": "stalls", "number": %d, "price": "49.5", "status": "held"}`, id, n))
	}
	sell(0) // the first rows are always read
	o.converge()
	began := time.Now()
	o.resetStatements()
	for n := range sales {
		sell(n + 1)
	}
	o.flush()
	all, batches := o.statements(anyStatement), o.statements(batchWrite)
	took := time.Since(began)
	t.Logf("%d statements in %d batches and %v:\n%s", all, batches, took, o.listStatements())
	if most := int(took/(100*time.Millisecond)) + extraBatches; batches == 0 || batches > most {
		t.Errorf("%d batches, want 1 to %d", batches, most)
	}
	if most := perBatch*batches + perSecond*int(took/time.Second+1) + perFlush; all > most {
		t.Errorf("%d statements, want at most %d", all, most)
	}
	o.wait()
	if n := o.statements(rowLookup); n != 0 {
		t.Errorf("%d queries have read rows back", n)
	}
	o.converge()
	o.wantRow("SELECT count(*) FROM orders", strconv.Itoa(sales+1))
	if o.statements(rowLookup) == 0 {
		t.Error("the look-ups of a comparison are not counted")
	}
}

// The work for many tables is shared. Loading does not flush the sink for each, a comparison takes one snapshot and one flush, and an
// idle reader has one poll.
func TestStatementsForManyTables(t *testing.T) {
	t.Parallel()
	const (
		tables = 30
		polls  = 3
		// perTable limits how often a table is described while it is added and loaded.
		perTable = tables * 2 / 3
	)
	var schema, settings []string
	for i := range tables {
		schema = append(schema, fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, s text UNIQUE); INSERT INTO t%[1]d VALUES (1, 'a')", i))
		settings = append(settings, fmt.Sprintf("{table: t%d, owner: grid, follow: %t, constraints: true}", i, i > 2))
	}
	o := onCountingServer(t, strings.Join(schema, "; "), strings.Join(settings, ", "))
	if flushes, n := o.statements(flushCheck), o.statements(description); flushes >= tables/3 || n > perTable*tables {
		t.Errorf("loading has taken %d flushes and %d descriptions", flushes, n)
	}

	o.sql("UPDATE t0 SET s = 'b'; UPDATE t1 SET s = 'b'; DELETE FROM t2") // these are not followed
	o.resetStatements()
	all, err := o.g.VerifyReader(o.bounded(), o.name)
	if o.must(err); all[0].Different != 1 || all[1].Different != 1 || all[2].Extra != 1 {
		t.Errorf("the comparison has found %+v", all[:3])
	}
	if snapshots, flushes := o.statements(snapshot), o.statements(flushCheck); snapshots != 1 || flushes != 1 {
		t.Errorf("the comparison has taken %d snapshots and %d flushes", snapshots, flushes)
	}

	o.eventually("a time with fewer other statements than polls", func() bool {
		o.resetStatements()
		o.eventually("the polls", func() bool { return o.statements(activityPoll) >= polls })
		t.Log(o.listStatements())
		return o.statements("NOT "+activityPoll) < polls
	})
	o.sql("ALTER TABLE t3 ADD n int DEFAULT 7")
	o.eventually("the new column, without a wait for the reader", func() bool {
		return slices.ContainsFunc(o.definition("t3").Fields, func(f space.Field) bool { return f.Path == "n" })
	})
}
