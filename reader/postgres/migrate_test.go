package postgres

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// DDL never leaves wrong entries, also if the log has changes from before and after it. The table is read
// again only if its entries may have changed.
func TestSchemaChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TYPE pair AS (a int, b int); CREATE TABLE a (g text, id int, v int, s varchar(5), PRIMARY KEY (id, g));
		INSERT INTO a SELECT n % 3, n / 3, n, 's' FROM generate_series(1, 2500) n`)
	m := f.load(f.add("tables: [{table: a, key: [g, id]}]")).follow()
	for _, c := range []struct {
		ddl   string
		stale bool
	}{
		{"ALTER TABLE a ADD extra int DEFAULT 7", true},
		{"ALTER TABLE a ALTER s TYPE varchar(50)", false},
		{"ALTER TABLE a ADD p pair", false},
		{"ALTER TABLE a ALTER id TYPE bigint", true},
		{"ALTER TABLE a ALTER v TYPE int USING v + 1", true},
		{"ALTER TABLE a ALTER extra TYPE text", true},
		{"ALTER TABLE a RENAME extra TO other", true},
		{"ALTER TABLE a DROP other, ADD other text", true},
		{"ALTER TABLE a DROP other", true},
		{"ALTER PUBLICATION " + m.db.slot + " DROP TABLE a", true},
		{"CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO b SELECT * FROM a WHERE id < 9; DROP TABLE a; ALTER TABLE b RENAME TO a", true},
	} {
		f.exec("UPDATE a SET v = v + 1 WHERE id = 1; " + c.ddl + "; UPDATE a SET v = v + 1 WHERE id = 2")
		if f.wantError(m.end(), source.ErrTablesChanged.Error()); m.migrate() != c.stale {
			t.Errorf("%s: stale is %t", c.ddl, !c.stale)
		}
		m.catchUp()
		m.expect("UPDATE a SET v = 0 WHERE id = 3 AND g = '0'", "put 0/0:3")
	}
	if layouts, err := m.db.Layouts(t.Context()); err != nil || !strings.Contains(strings.Join(layouts[0].Warnings, ""), "column p of table a is left out") {
		t.Errorf("layouts %+v, %v", layouts, err)
	}
	m.stop()
	f.exec("DROP PUBLICATION " + m.db.slot)
	_, err := m.db.Migrate(t.Context(), m.state, []bool{false})
	f.wantError(err, source.ErrPositionLost.Error(), "was dropped")
}

// Following waits while a listed column has another name or an incompatible type, or the table is gone.
func TestIncompatibleChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1)")
	m := f.load(f.add("tables: [{table: a, columns: [{name: v}]}]")).follow()
	for _, c := range []struct{ ddl, waits, repair string }{
		{"ALTER TABLE a ALTER v TYPE text; UPDATE a SET v = 2", "has the type text", "ALTER TABLE a ALTER v TYPE int USING v::int"},
		{"ALTER TABLE a RENAME v TO w; UPDATE a SET w = 3", "column v of table a was renamed to w", "ALTER TABLE a RENAME w TO v"},
		{"DROP TABLE a", "does not exist", "CREATE TABLE a (id int PRIMARY KEY, v int)"},
	} {
		f.exec(c.ddl)
		m.end()
		_, err := m.db.Migrate(t.Context(), m.state, []bool{false})
		f.wantError(err, c.waits)
		f.exec(c.repair)
		m.migrate()
		m.requireEqual()
	}
}

// The state of version 0.5.0 says nothing of the settings, so its tables are read once more, without a new slot.
func TestStateOfEarlierRelease(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1)")
	m := f.load(f.add("tables: [{table: a, columns: [{name: id, type: integer}, {name: v, type: integer}]}]"))
	var state loadState
	f.must(json.Unmarshal(m.state, &state))
	state.Tables[0].Settings, state.Tables[0].Types, state.Tables[0].Listed = "", "", nil
	var err error
	m.state, err = json.Marshal(state)
	if f.must(err); !m.migrate() {
		t.Error("the table is not stale")
	}
	m.expect("UPDATE a SET v = 2", "put 0/1")
}

// The sink's mapping has the table's name as it was written, and columns only if they were listed.
func TestWriteBackPinsOnlyListedColumns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TABLE "Order" (id int PRIMARY KEY, v int)`)
	for columns, pinned := range map[string]bool{"": false, ", columns: [{name: v}]": true} {
		resolved, _, err := f.open(f.dsn, `tables: [{table: '"Order"', owner: grid`+columns+"}]").Check(t.Context())
		f.must(err)
		_, sink, err := writeBack(resolved)
		if f.must(err); strings.Contains(sink, "columns") != pinned || !strings.Contains(sink, `table: '"Order"'`) || !strings.Contains(sink, "space: Order") {
			t.Errorf("the sink's settings are:\n%s", sink)
		}
	}
}

// A type is a widening of another only if it holds all of its values.
func TestWidening(t *testing.T) {
	for _, c := range [][2]string{
		{"smallint", "bigint"}, {"real", "double precision"}, {"character varying(5)", "character varying(6)"}, {"character varying(5)", "text"},
		{"numeric(6,2)", "numeric(8,4)"}, {"numeric(6,2)", "numeric"}, {"integer[]", "bigint[]"}, {"timestamp(0) with time zone", "timestamp with time zone"},
	} {
		if !holdsAllOf(c[1], c[0]) || holdsAllOf(c[0], c[1]) || !holdsAllOf(c[0], c[0]) {
			t.Errorf("%s is not taken for narrower than %s", c[0], c[1])
		}
	}
	for _, c := range [][2]string{{"numeric(6,2)", "numeric(6,3)"}, {"integer", "text"}, {"integer", "integer[]"}, {"date", "timestamp with time zone"}} {
		if holdsAllOf(c[1], c[0]) || holdsAllOf(c[0], c[1]) {
			t.Errorf("%s and %s are taken for compatible", c[0], c[1])
		}
	}
}
