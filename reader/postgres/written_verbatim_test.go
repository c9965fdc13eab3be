package postgres_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// The source of mark does not show which column it sets, so a trigger with it causes no sweep.
	plainTables = `CREATE TABLE p (id int PRIMARY KEY, n int); CREATE TABLE t (id int PRIMARY KEY, n int, s text);
		CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RETURN jsonb_populate_record(NEW, '{"s": "marked"}'); END$$;
		CREATE FUNCTION mark_all() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN UPDATE t SET s = 'marked'; RETURN NULL; END$$;
		INSERT INTO p VALUES (1, 0); `
	markTrigger = `CREATE TRIGGER mark BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION mark(); `
	plainEntry  = `t 1 {"id": 1, "n": 1, "s": "a"}`
	markedEntry = `{"id": 1, "n": 1, "s": "marked"}`
)

// A followed table's rows are not read back if the database cannot have changed them. Whenever it can, entry 1 gets its row,
// also if the cause appears or disappears while the reader runs.
func TestRowsThatMayDifferAreReadBack(t *testing.T) {
	t.Parallel()
	write := func(writes ...string) func(*owned) { return func(o *owned) { o.commit(writes...) } }
	for name, c := range map[string]struct {
		schema string
		run    func(*owned)
		want   string
	}{
		"conversion": {"ALTER TABLE t ADD d interval", write(`t 1 {"id": 1, "d": "1 day"}`), `{"id": 1, "d": "P1D"}`},
		"conversion in an update": {"ALTER TABLE t ADD d interval", func(o *owned) {
			o.pause(true)
			o.commit(`t 1 {"id": 1}`)
			o.commit(`t 1 {"id": 1, "d": "1 day"}`)
			o.pause(false)
		}, `{"id": 1, "d": "P1D"}`},
		"default":   {"ALTER TABLE t ALTER s SET DEFAULT current_user", write(`t 1 {"id": 1}`), `{"id": 1, "s": "postgres"}`},
		"generated": {"ALTER TABLE t ADD g int GENERATED ALWAYS AS (2 * n) STORED", write(`t 1 {"id": 1, "n": 2}`), `{"id": 1, "n": 2, "g": 4}`},
		"key field": {"", write(`t 1 {"n": 1}`), `{"id": 1, "n": 1}`},
		"trigger":   {markTrigger, write(plainEntry), markedEntry},
		"rule":      {"CREATE RULE mark AS ON INSERT TO t DO ALSO UPDATE t SET s = 'marked' WHERE id = NEW.id", write(plainEntry), markedEntry},
		"trigger on another table": {
			"CREATE TRIGGER mark AFTER DELETE ON p FOR EACH ROW EXECUTE FUNCTION mark_all()", write(plainEntry, "p 1"), markedEntry,
		},
		"trigger behind a cascade": {
			`CREATE TABLE u (p int REFERENCES p ON DELETE CASCADE); INSERT INTO u VALUES (1);
			CREATE TRIGGER mark AFTER DELETE ON u FOR EACH ROW EXECUTE FUNCTION mark_all()`, write(plainEntry, "p 1"), markedEntry,
		},
		"function in another table's default": {
			`CREATE FUNCTION marking() RETURNS int LANGUAGE sql AS $$UPDATE t SET s = 'marked'; SELECT 1$$;
			ALTER TABLE p ADD FOREIGN KEY (n) REFERENCES t NOT VALID, ADD m int DEFAULT marking()`, write(plainEntry, `p 2 {"id": 2, "n": 1}`), markedEntry,
		},
		"action of a foreign key": {
			`ALTER TABLE p ADD UNIQUE (n); ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES p (n) ON UPDATE CASCADE`,
			write(`t 1 {"id": 1, "n": 0}`, `p 1 {"id": 1, "n": 5}`), `{"id": 1, "n": 5}`,
		},
		"new trigger": {"", func(o *owned) {
			o.sql(markTrigger)
			o.commit(`t 2 {"id": 2}`)
			o.converge()
			o.commit(plainEntry)
		}, markedEntry},
		"trigger that is gone again": {"", func(o *owned) {
			o.sql(markTrigger)
			o.commit(plainEntry)
			o.flush()
			o.sql("DROP TRIGGER mark ON t")
		}, markedEntry},
		"trigger that a batch waits for": {"", func(o *owned) {
			conn, err := pgx.Connect(o.bounded(), o.dsn)
			o.must(err)
			defer conn.Close(o.Context())
			_, err = conn.Exec(o.bounded(), "BEGIN; "+markTrigger)
			o.must(err)
			o.commit(plainEntry)
			o.eventually("the sink's wait", func() bool {
				return o.sql("SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass AND mode = 'RowExclusiveLock' AND NOT granted") != "0"
			})
			_, err = conn.Exec(o.bounded(), "COMMIT")
			o.must(err)
		}, markedEntry},
		"new default": {"", func(o *owned) {
			o.sql("ALTER TABLE t ALTER s SET DEFAULT current_user")
			o.commit(`t 2 {"id": 2}`)
			o.converge()
			o.commit(`t 1 {"id": 1}`)
		}, `{"id": 1, "s": "postgres"}`},
		"SQL beside a waiting write": {"INSERT INTO t VALUES (1, 0, 'a')", func(o *owned) {
			o.pause(true)
			o.commit(plainEntry)
			o.sql("UPDATE t SET s = 'marked'")
			o.wait()
			o.pause(false)
		}, markedEntry},
		"dropped letter": {"INSERT INTO t VALUES (1, 1, 'marked'); ALTER TABLE t ADD CHECK (s <> 'a')", func(o *owned) {
			o.commit(plainEntry)
			o.flush()
			o.mentions(o.dropLetters(), "t_s_check")
		}, markedEntry},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := onSingle(t, plainTables+c.schema, "{table: t, owner: grid, follow: true}, {table: p, owner: grid, follow: true}")
			o.commit(`t 100 {"id": 100}`) // the first rows are always read
			o.converge()
			c.run(o)
			o.converge()
			o.wantEntry("1", c.want)
			o.remove()
		})
	}
}

// The reader reports an entry whose write has become a dead letter, although its row would not have been read.
func TestRefusedWriteIsNotSettled(t *testing.T) {
	t.Parallel()
	o := onSingle(t, plainTables+"ALTER TABLE t ADD CHECK (s <> 'a')", "{table: t, owner: grid, follow: true}")
	o.commit(`t 100 {"id": 100}`)
	o.converge()
	o.commit(plainEntry)
	o.flush()
	o.mentions(o.wait(), "have dead letters")
	o.dropLetters()
	o.remove()
}

// A unique value that SQL gives a row is reserved, so the grid refuses it to another entry.
func TestValuesOfSQLAreReserved(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, s text UNIQUE)", "{table: t, owner: grid, follow: true, constraints: true}")
	o.commit(`t 1 {"id": 1, "s": "a"}`)
	o.converge()
	o.sql("UPDATE t SET s = 'b'; INSERT INTO t VALUES (2, 'c')")
	o.converge()
	o.eventually("three reservations", func() bool {
		n, err := o.g.CountAll(o.bounded(), o.definition(private.ReservationSpace).ID)
		o.must(err)
		return n == 3
	})
	o.refusedBy("t_s_key", "t", "3", `{"id": 3, "s": "b"}`)
	o.refusedBy("t_s_key", "t", "3", `{"id": 3, "s": "c"}`)
	o.remove()
}
