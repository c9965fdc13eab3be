package postgres

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// createdQuery counts the slots and publications of the database.
const createdQuery = `SELECT (SELECT count(*) FROM pg_replication_slots WHERE database = current_database()) + (SELECT count(*) FROM pg_publication)`

// Bad settings are refused without a database, with every problem named.
func TestBadSettings(t *testing.T) {
	f := &fixture{TB: t}
	for settings, want := range map[string][]string{
		"":                                   {"dsn says", "tables lists"},
		"dsn: postgres://u:secret@h/db":      {"env:NAME"},
		"dsn: env:X\ntabels: []":             {"tabels"},
		"dsn: env:X\n---\n":                  {"more than one document"},
		"tables: [{space: a}]":               {"item 1"},
		"tables: [{table: a}, {table: s.a}]": {"space a is used twice"},
		"tables: [{table: a, owner: both, load: lazy, lease: 1m, space: a b}]": {`not "both"`, `not "lazy"`, "needs load: on-miss", "a name has letters"},
	} {
		_, err := listTables(settings)
		if f.wantError(err, want...); err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("the error shows the password: %v", err)
		}
	}
}

// Settings that parse can be written and parsed again.
func FuzzSettings(f *testing.F) {
	f.Add("dsn: env:X\ntables: [{table: a, load: on-miss, lease: 1m, where: a < 1, columns: [{name: a}], indexes: [{fields: [a]}]}]")
	f.Fuzz(func(t *testing.T, settings string) {
		c, err := parseConfig(settings)
		if err != nil {
			return
		}
		text, err := c.format()
		if err == nil {
			_, err = parseConfig(text)
		}
		if err != nil {
			t.Errorf("%s: %v", text, err)
		}
	})
}

// The check names every problem at once, and creates nothing.
func TestCheckNamesEverything(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE ROLE weak LOGIN; CREATE TYPE pair AS (a int, b int);
		CREATE TABLE keyless (n int); CREATE TABLE odd (id int PRIMARY KEY, p pair); CREATE VIEW seen AS SELECT 1 id;
		CREATE TABLE anonymous (id int NOT NULL UNIQUE); CREATE UNLOGGED TABLE fleeting (id int PRIMARY KEY);
		CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE); CREATE TABLE loose (id int PRIMARY KEY, n int);
		CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child () INHERITS (parent);
		CREATE TABLE private (id int PRIMARY KEY); ALTER TABLE private ENABLE ROW LEVEL SECURITY;
		CREATE TABLE written (id int PRIMARY KEY, n int); GRANT SELECT ON written TO weak`)
	_, _, err := f.open(f.dsn+" user=weak", `tables: [{table: keyless}, {table: odd}, {table: seen}, {table: anonymous}, {table: fleeting},
  {table: deferred}, {table: loose, key: [n]}, {table: parent}, {table: private}, {table: Missing},
  {table: written, owner: grid, where: nonsense, indexes: [{fields: [x]}]}, {table: public.written, space: again}]`).Check(t.Context())
	f.wantError(err, "keyless has no primary key", "type pair", "seen is a view", "ALTER TABLE anonymous REPLICA IDENTITY USING INDEX",
		"ALTER TABLE fleeting SET LOGGED", "table deferred is deferrable", "loose has no unique index", "child inherits", "BYPASSRLS",
		"Missing does not exist", `column "nonsense"`, "index x", "written is listed twice", "ALTER ROLE weak REPLICATION",
		"GRANT CREATE ON DATABASE", "does not own table anonymous", `GRANT SELECT ON "public"."anonymous" TO weak`,
		`GRANT INSERT, UPDATE, DELETE ON "public"."written" TO weak`, "CREATE SCHEMA spacegrid")
	_, _, err = f.open(f.dsn, `tables: [{table: written, where: "true); SELECT (1"}]`).Check(t.Context())
	f.wantError(err, "cannot be read with where")
	// A load checks again, because a publication would make the updates of this table fail.
	_, err = f.open(f.dsn, "tables: [{table: anonymous}]").Snapshot(t.Context(), true)
	if f.wantError(err, "replica identity"); f.number(createdQuery) != 0 {
		t.Error("a slot or a publication was created")
	}
}

// A role without any right can plan, and the statements of the plan are enough to load and follow.
func TestPlanGrantsWhatIsNeeded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE ROLE planner LOGIN; CREATE TYPE pair AS (a int, b int); CREATE TABLE keyless (n int);
		CREATE TABLE "Order items" (id bigint PRIMARY KEY, price numeric(12,2), p pair, note text); CREATE INDEX ON "Order items" (price);
		INSERT INTO "Order items" SELECT n, n, NULL, repeat('x', 100) FROM generate_series(1, 1000) n; ANALYZE`)
	dsn := f.dsn + " user=planner"
	_, err := Plan(t.Context(), dsn, "env:DSN", []string{"keyless", "absent"}, source.OwnerDatabase)
	f.wantError(err, "keyless has no primary key", "absent does not exist")
	plan, err := Plan(t.Context(), dsn, "env:DSN", []string{"Order items"}, source.OwnerDatabase)
	f.must(err)
	notes, settings, _ := strings.Cut(plan, "dsn: env:DSN\n")
	if want := `publication: spacegrid
tables:
  - table: Order items
    space: Order_items
    owner: database
    key: [id]
    columns:
      - {name: id, type: bigint}
      - {name: price, type: 'numeric(12,2)'}
      - {name: note, type: text}
    indexes:
      - {name: price, fields: [price], ordered: true}
`; settings != want || !strings.Contains(notes, "Column p of table Order items is left out") || !strings.Contains(notes, "Still missing") {
		t.Fatalf("the plan is:\n%s", plan)
	}
	for line := range strings.Lines(notes) {
		if strings.HasSuffix(line, ";\n") {
			f.exec(line[1:])
		}
	}
	db := f.open(dsn, settings)
	_, tables, err := db.Check(t.Context())
	f.must(err)
	if d := tables[0]; d.Key != "id" || len(d.Fields) != 3 || len(d.Indexes) != 1 || d.Rows != 1000 || d.Bytes < 100_000 || d.Bytes > 150_000 {
		t.Errorf("described as %+v", d)
	}
	m := f.load(db).follow()
	m.expect(`DELETE FROM "Order items" WHERE id = 1`, "delete 0/1")
	f.exec("ALTER PUBLICATION spacegrid SET (publish = 'insert')")
	m.end()
	f.wantError(m.follow().end(), "lacks changes to table Order items")
	if f.must(db.Remove(t.Context())); f.number(createdQuery) != 1 {
		t.Error("Remove must drop the slot, and keep a publication that is not the reader's")
	}
}

// A look-up returns exactly the rows with the given keys, and a key that no row can have spoils no other.
func TestLookup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE TABLE a (m mood, n numeric, i int, PRIMARY KEY (m, n, i));
		INSERT INTO a VALUES ('sad', 1.0, 1), ('happy', 2, 2), ('happy', 3, 3), ('happy', 4, 0)`)
	db := f.add("tables: [{table: a, owner: grid, load: on-miss, where: 6 / i <> 2}]")
	lookup := func(keys string) (found []string, err error) {
		var list [][]byte
		for key := range strings.FieldsSeq(keys) {
			list = append(list, []byte(key))
		}
		rows, err := db.Lookup(t.Context(), 0, list)
		for _, row := range rows {
			found = append(found, string(row.Key))
		}
		slices.Sort(found)
		return found, err
	}
	f.exec("UPDATE a SET i = 4 WHERE i = 0")
	found, err := lookup("angry:1:1 sad:1.00:1 happy:2:2 happy:2:2 happy:3:3 sad:1:99999999999 sad:1:x'); nonsense happy:4:4")
	if f.must(err); !slices.Equal(found, []string{"happy:2:2", "happy:4:4"}) {
		t.Errorf("found %v", found)
	}
	f.exec("UPDATE a SET i = 0 WHERE i = 4")
	_, err = lookup("happy:4:0")
	f.wantError(err, "division by zero") // an error of where is not an absent row
}

// Behind PgBouncer, tables of the grid are loaded and looked up, and following is refused by name.
func TestPooler(t *testing.T) {
	t.Parallel()
	program := programtest.Find(t, "pgbouncer")
	f := newFixture(t, "CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
	free, err := ports.Free(t.Context(), 1)
	f.must(err)
	_, port, _ := strings.Cut(free[0], ":")
	settings := fmt.Sprintf("[databases]\n* = host=127.0.0.1 port=%d user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\n"+
		"unix_socket_dir =\nauth_type = any\npool_mode = transaction\n", f.conn.Config().Port, port)
	if os.Getuid() == 0 {
		settings += "user = nobody\n"
	}
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	f.must(os.WriteFile(file, []byte(settings), 0o600))
	pooler, err := process.Start("pgbouncer", file+".log", nil, program, file)
	f.must(err)
	t.Cleanup(pooler.Kill)
	f.dsn += " host=127.0.0.1 port=" + port
	f.eventually("PgBouncer", func() bool {
		conn, err := pgx.Connect(t.Context(), f.dsn)
		return err == nil && conn.Close(t.Context()) == nil
	})

	db := f.add("tables: [{table: a, owner: grid}]")
	rows, err := db.Lookup(t.Context(), 0, [][]byte{[]byte("1")})
	if f.must(err); len(rows) != 1 || len(f.load(db).rows) != 1 {
		t.Error("the row is not read")
	}
	// From version 1.23 on, PgBouncer passes replication on.
	if _, _, err = f.open(f.dsn, "tables: [{table: a}]").Check(t.Context()); err != nil {
		f.wantError(err, "through a pooler")
	}
}
