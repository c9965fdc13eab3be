package postgres_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// existingRig feeds the space space-1 of a grid with one partition into the table t.
type existingRig struct {
	*database
	test *testing.T
	cfg  postgres.Config
	w    *postgres.Writer
	src  *sinktest.Source
	pump *datapump.Pump
}

// newExistingRig runs sql, and starts a sink with the mapping, of which it sets the space and the table.
func newExistingRig(t *testing.T, sql string, m postgres.Mapping) *existingRig {
	t.Helper()
	dsn := shared.Server(t).NewDatabase(t)
	m.Space, m.Table = "space-1", "t"
	r := &existingRig{database: look(t, dsn), test: t, src: source(1)}
	r.exec(sql)
	r.cfg = postgres.Config{DSN: postgres.DSN(dsn), Partitions: 1, Mappings: []postgres.Mapping{m}}
	r.w = open(t, r.cfg)
	r.pump = feed(t, r.w, r.src)
	flush(t, r.pump)
	return r
}

// write writes pairs of a key and its fields in JSON.
func (r *existingRig) write(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		write(r.test, r.src, pair[0], pair[1])
	}
}

func (r *existingRig) do(op space.Op) {
	op.Space = 1
	r.src.Apply(space.Command{Ops: []space.Op{op}})
}

func (r *existingRig) expire(key string) {
	r.do(space.Op{Code: space.OpRenew, Key: []byte(key), Lease: time.Millisecond})
	for range 3 {
		r.src.Apply(space.TickCommand())
	}
}

// holds flushes, and compares the rows of t, in order and separated by blanks.
func (r *existingRig) holds(want string) {
	r.test.Helper()
	flush(r.test, r.pump)
	if got := strings.Join(r.lines("SELECT t::text FROM t ORDER BY t"), " "); got != want {
		r.test.Errorf("the table has\n%s\nwant\n%s", got, want)
	}
}

// resync sends a snapshot that skips the changes which during makes.
func (r *existingRig) resync(during func()) {
	r.test.Helper()
	r.pump.Close()
	during()
	r.cfg.Content += "changed"
	r.pump = feed(r.test, open(r.test, r.cfg), r.src)
	eventually(r.test, "the snapshot", func() bool {
		s := r.pump.Status()
		return s.Stats.Resyncs > 0 || one[int64](r.database, "SELECT seq FROM spacegrid.watermark") == int64(r.src.Last())
	})
}

func (r *existingRig) reasons() string {
	flush(r.test, r.pump)
	return strings.Join(r.lines("SELECT convert_from(key, 'UTF8') || ': ' || reason FROM spacegrid.dead_letter ORDER BY seq"), "\n")
}

// Only mapped columns are set. Defaults apply to new rows, generated columns are left to the server,
// and a row that would not change is not updated.
func TestExistingColumns(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, `
		CREATE TABLE t (shop char(3), no integer, qty integer, note text, state text DEFAULT 'new', city text, other text NOT NULL DEFAULT 'x',
			serial_no integer GENERATED ALWAYS AS IDENTITY, twice integer GENERATED ALWAYS AS (qty * 2) STORED, PRIMARY KEY (shop, no));
		INSERT INTO t VALUES ('a', 1, 1, 'old', 'paid', 'Bern', 'theirs'), ('a', 9, 9, 'same', 'paid', NULL, 'theirs')`,
		postgres.Mapping{Existing: true, Columns: []postgres.Column{
			{Name: "qty"}, {Name: "note"}, {Name: "state"}, {Name: "city", From: "address.city"}, {Name: "twice"},
		}})
	const version = "SELECT xmin::text FROM t WHERE no = 9"
	before := one[string](r.database, version)
	r.write("a:1", `{"qty":"5","other":"ours","twice":0}`, "a:2", `{"qty":2,"address":{"city":"Rome"}}`, "a:9", `{"qty":9,"note":"same"}`)
	flush(t, r.pump)
	r.write("b:1", `{"state":null,"shop":"b","no":1}`)
	r.holds(`("a  ",1,5,,paid,,theirs,1,10) ("a  ",2,2,,new,Rome,x,3,4) ("a  ",9,9,same,paid,,theirs,2,18) ("b  ",1,,,,,x,4,)`)
	if one[string](r.database, version) != before {
		t.Error("an equal row was updated")
	}
}

// Without a list of columns, fields set their columns and nothing else, also after ALTER TABLE.
func TestExistingFollowsTheCatalog(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, "CREATE TABLE t (id integer PRIMARY KEY, a text, b text); INSERT INTO t VALUES (1, 'a', 'b')", postgres.Mapping{Existing: true})
	r.write("1", `{"a":null,"unknown":1}`)
	r.holds("(1,,b)")
	r.exec("ALTER TABLE t ADD c date, ALTER a TYPE integer[] USING NULL")
	r.write("1", `{"a":[1],"c":"2024-01-02"}`)
	r.holds("(1,{1},b,2024-01-02)")
}

// Two entries never share a row: a key in another spelling is a dead letter, and deletes nothing.
func TestExistingKeysAreExact(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, "CREATE TABLE t (id numeric(4,2) PRIMARY KEY, v varchar(2)); INSERT INTO t VALUES (1.50, 'a')", postgres.Mapping{Existing: true})
	r.write("1.5", `{"v":"b"}`, "2.005", `{}`, "x", `{}`, "3.00", `{"id":"4.00"}`, "5.00", `{"v":"ab "}`, "6.00", `{"v":"ok"}`)
	reasons := r.reasons()
	for _, want := range []string{"1.5: .*not spelled", "2.005: .*not spelled", "x: .*not a number", "3.00: .*differs", "5.00: .*longer than 2"} {
		if !regexp.MustCompile(want).MatchString(reasons) {
			t.Errorf("%s\nlacks %q", reasons, want)
		}
	}
	r.resync(func() { take(r.src, "1.5") })
	r.holds("(1.50,a) (6.00,ok)")
}

// An entry may move to another {tag} without losing its row, in whichever order the two changes arrive.
func TestExistingRouting(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, "CREATE TABLE t (id integer PRIMARY KEY, owner text)", postgres.Mapping{Existing: true, Routing: "owner"})
	r.write("{ann}1", `{}`, "{ann}2", `{}`)
	r.holds("(1,ann) (2,ann)")
	r.write("{bob}1", `{"owner":"bob"}`)
	flush(t, r.pump)
	take(r.src, "{ann}1")
	take(r.src, "{ann}2")
	r.holds("(1,bob)")
}

// delete_on decides which removals delete a row, in tables of both kinds. A snapshot that skips the
// changes leads to the same rows, and an entry's last write arrives even if the entry has ended.
func TestDeleteOn(t *testing.T) {
	t.Parallel()
	own := []postgres.Column{{Name: "id", Type: "text", From: "$key"}, {Name: "v", Type: "integer"}}
	for _, tt := range []struct {
		name                string
		mapping             postgres.Mapping
		removed, afterwards string
	}{
		{"existing", postgres.Mapping{Existing: true}, "cleared2 expired2 foreign0", "cleared2 expired2 foreign0 last3"},
		{"existing, expire", postgres.Mapping{Existing: true, DeleteOn: []string{"expire", "clear"}}, "deleted2 foreign0 taken2", "deleted2 foreign0 last3 taken2"},
		{"existing, all", postgres.Mapping{Existing: true, DeleteOn: []string{"all"}}, "", ""},
		{"own, delete", postgres.Mapping{Columns: own, DeleteOn: []string{"delete"}}, "cleared2 expired2 foreign0 taken2", "cleared2 expired2 foreign0 last3 taken2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			const fill = "TRUNCATE t; INSERT INTO t VALUES ('foreign', 0)"
			r := newExistingRig(t, "CREATE TABLE t (id text PRIMARY KEY, v integer, grid_partition smallint, grid_version bigint);"+fill, tt.mapping)
			check := func(when, want string) {
				flush(t, r.pump)
				if got := strings.Join(r.lines("SELECT id || v FROM t ORDER BY id"), " "); got != want {
					t.Errorf("%s the table has %q, want %q", when, got, want)
				}
			}
			for _, snapshot := range []bool{false, true} {
				r.write("deleted", `{"v":1}`, "taken", `{"v":1}`, "expired", `{"v":1}`, "cleared", `{"v":1}`)
				flush(t, r.pump)
				remove := func() {
					r.write("deleted", `{"v":2}`, "taken", `{"v":2}`, "expired", `{"v":2}`, "cleared", `{"v":2}`)
					r.do(space.Op{Code: space.OpTake, Key: []byte("deleted")})
					r.do(space.Op{Code: space.OpTake, Flags: space.FlagReturn, Key: []byte("taken")})
					r.expire("expired")
					r.do(space.Op{Code: space.OpClear, Limit: 10})
				}
				if snapshot {
					r.resync(remove)
				} else {
					remove()
				}
				check(fmt.Sprintf("with snapshot = %t", snapshot), tt.removed)
			}
			r.write("last", `{"v":3}`)
			r.src.Apply(space.DropCommand(1))
			check("after the drop", tt.afterwards)
			r.resync(func() { r.src.Define(1) })
			check("after a snapshot of a new space", tt.afterwards)
			r.cfg.Mappings = nil
			r.resync(func() { r.src.Define(4) })
			check("without the mapping", tt.afterwards)
		})
	}
}

// The rows of a space that is Together belong to its one partition, whatever their keys hash to. Only a snapshot of
// that partition deletes them.
func TestExistingRowsOfASpaceTogether(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	db, def := look(t, dsn), &space.Definition{ID: 1, Name: "s", Together: true}
	db.exec("CREATE TABLE t (id integer PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 20)")
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Partitions: 2, Mappings: []postgres.Mapping{{Space: "s", Table: "t", Existing: true, DeleteOn: []string{"all"}}}})
	home := def.PartitionOf(nil, 2)
	for i, p := range []space.PartitionID{1 - home, home} {
		fence := datapump.Fence{Partition: p, History: space.History{1}, Epoch: 1}
		_, _ = w.Fence(t.Context(), fence) // it asks for the snapshot
		r, err := w.BeginResync(t.Context(), datapump.Target{Fence: fence, Seq: 1})
		if err == nil {
			err = errors.Join(r.Write(t.Context(), def, nil), r.Finish(t.Context(), nil))
		}
		if n := one[int64](db, "SELECT count(*) FROM t"); n != []int64{20, 0}[i] || err != nil {
			t.Errorf("after a snapshot of partition %d the table has %d rows: %v", p, n, err)
		}
	}
}

// A new sink does not replay what happened to a key before it was added, and a snapshot does not
// lose a delete that waits as a dead letter.
func TestExistingSnapshots(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	r := &existingRig{database: look(t, dsn), test: t, src: source(1)}
	r.exec(`CREATE TABLE t (id integer PRIMARY KEY); INSERT INTO t VALUES (1), (2);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'not now'; END$$;
		CREATE TRIGGER refuse BEFORE DELETE ON t FOR EACH ROW EXECUTE FUNCTION refuse()`)
	r.write("1", `{}`, "2", `{}`)
	take(r.src, "1")
	r.cfg = postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{{Space: "space-1", Table: "t", Existing: true}}}
	r.pump = feed(t, open(t, r.cfg), r.src)
	r.holds("(1) (2)")
	take(r.src, "2")
	if got := r.reasons(); !strings.HasPrefix(got, "2: ") || strings.Contains(got, "\n") {
		t.Errorf("the dead letters are %q", got)
	}
	r.exec("DROP TRIGGER refuse ON t")
	r.resync(func() { r.src.Define(4) })
	r.holds("(1)")
}

// Rows of an existing table may swap unique values. A unique column that they leave out stays.
func TestExistingSwap(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, `CREATE TABLE t (a integer, b date, seat integer NOT NULL UNIQUE, code text UNIQUE, PRIMARY KEY (a, b));
		INSERT INTO t VALUES (1, '2024-01-01', 1, 'x'), (2, '2024-01-01', 2, 'y')`, postgres.Mapping{Existing: true})
	r.write("1:2024-01-01", `{"seat":2}`, "2:2024-01-01", `{"seat":1}`)
	flush(t, r.pump)
	eventually(t, "the swap", func() bool { return r.reasons() == "" })
	r.holds("(1,2024-01-01,2,x) (2,2024-01-01,1,y)")
}

// One error names every problem of every mapping, and its statements fix those that SQL can.
func TestExistingProblemsAtOnce(t *testing.T) {
	t.Parallel()
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	role := "clerk_" + one[string](d, "SELECT current_database()::text")
	d.exec(fmt.Sprintf(`CREATE ROLE %s LOGIN; GRANT CREATE ON DATABASE %s TO %[1]s; CREATE TYPE address AS (city text);
		CREATE TABLE a (home address); CREATE TABLE b (id integer, v text); GRANT SELECT ON b TO %[1]s; CREATE TABLE c (id integer PRIMARY KEY, day date)`,
		role, strings.TrimPrefix(role, "clerk_")))
	fixable := postgres.Mapping{Space: "b", Table: "b", Existing: true, Key: []string{"id"}}
	cfg := postgres.Config{Name: "test", DSN: postgres.DSN(dsn + " user=" + role), Mappings: []postgres.Mapping{
		{Space: "a", Table: "a", Existing: true, Routing: "nope"}, fixable, {Space: "d", Table: "d", Existing: true},
		{Space: "c", Table: "c", Columns: []postgres.Column{{Name: "id", Type: "bigint", From: "$key"}, {Name: "day", Type: "timestamptz"}}},
	}}
	contains := func(err error, wants ...string) {
		t.Helper()
		for _, want := range wants {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v\nlacks %q", err, want)
			}
		}
	}
	err := open(t, cfg).Check(t.Context())
	contains(err, "no primary key", "type address", "no column nope", "no unique index covers the key id", "privileges INSERT, UPDATE, DELETE",
		"table d: it does not exist", "of type date", "grid_partition is not there", "grid_version is not there", "set existing: true")
	if strings.Contains(fmt.Sprint(err), "map it as") {
		t.Errorf("the advice names a type that a mapping cannot have: %v", err)
	}

	cfg.Mappings = []postgres.Mapping{fixable}
	w := open(t, cfg)
	wrong, _ := errors.AsType[*postgres.SchemaError](w.Check(t.Context()))
	d.exec(strings.ReplaceAll(wrong.Hint, "run: ", ""))
	if err := w.Check(t.Context()); err != nil {
		t.Error(err)
	}

	cfg.Mappings = []postgres.Mapping{
		{Space: "a", Table: "a", Columns: []postgres.Column{{Name: "id", Type: "integer", From: "$key"}, {Name: "day", Type: "date"}}},
		{Space: "b", Table: "b", Existing: true, Whole: true, DeleteOn: []string{"lease"}},
	}
	_, err = postgres.Open(cfg)
	contains(err, "not integer", `"date" is none of`, "set existing: true", "whole and foreign_rows", `not "lease"`)
}

// A fold could drop the last write of an entry whose row is kept, so the sink refuses it.
func TestKeptRowsRefuseFolding(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, "CREATE TABLE t (id integer PRIMARY KEY)", postgres.Mapping{Existing: true})
	r.pump.Close()
	after := r.src.Last()
	r.write("1", `{}`)
	r.expire("1")
	x := r.src.Section(after, r.src.Last())
	x.Changes, x.Folded = x.Changes[len(x.Changes)-1:], true
	if err := r.w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{x}}); !strings.Contains(fmt.Sprint(err), "EveryChange") {
		t.Errorf("a folded section gives %v", err)
	}
}

// Existing tables work through a pooler of transactions, and leave no setting to its other clients.
func TestExistingThroughPgBouncer(t *testing.T) {
	t.Parallel()
	r := newExistingRig(t, "CREATE TABLE t (day date PRIMARY KEY)", postgres.Mapping{Existing: true})
	pooled := pgBouncer(t, string(r.cfg.DSN), "transaction")
	r.cfg.DSN = postgres.DSN(pooled)
	r.resync(func() { r.write("2024-01-01", `{}`, "2024-01-02", `{}`) })
	take(r.src, "2024-01-01")
	r.holds("(2024-01-02)")
	if got := one[string](look(t, pooled), "SELECT current_setting('IntervalStyle') || current_setting('extra_float_digits')"); got != "postgres1" {
		t.Errorf("another client has the settings %s", got)
	}
}
