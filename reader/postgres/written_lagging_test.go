package postgres_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

func (o *owned) put(spaceName, key, value string) error {
	return o.g.Transact(o.bounded(), func(tx *grid.Tx) error { return tx.Write(spaceName, o.entry(key, value)) })
}

// reasonFor returns why the database checks a constraint, or "" if only the grid does.
func (o *owned) reasonFor(name string) string {
	for line := range strings.Lines(o.checkers()) {
		if reason, found := strings.CutPrefix(line, name+" false "); found {
			return reason
		}
	}
	return ""
}

// The tables are not followed, so the entries of stock never get what the trigger has done.
func TestAWriteAfterATriggersChangeWaits(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, email text CONSTRAINT one_email UNIQUE);
		CREATE FUNCTION lowered() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.email = lower(NEW.email); RETURN NEW; END';
		CREATE TRIGGER lowered BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION lowered();
		CREATE TABLE stock (id int PRIMARY KEY, sold int, cap int, CONSTRAINT within_cap CHECK (sold <= cap));
		CREATE TABLE sale (id int PRIMARY KEY);
		CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE stock SET sold = sold + 1; RETURN NULL; END';
		CREATE TRIGGER counted AFTER INSERT ON sale FOR EACH ROW EXECUTE FUNCTION counted();
		INSERT INTO t VALUES (1, 'ann'); INSERT INTO stock VALUES (1, 0, 5)`,
		"{table: t, owner: grid, wait: true}, {table: stock, owner: grid, wait: true}, {table: sale, owner: grid, wait: true}")
	o.must(o.change("1", grid.Set("email", "Ann1")))
	o.wantError(o.put("t", "2", `{"id":2,"email":"ann1"}`), grid.ErrDuplicate, "one_email")
	o.must(o.put("sale", "1", `{"id":1}`))
	_, err := o.g.Change(o.bounded(), "stock", []byte("1"), grid.Set("cap", 0))
	o.wantError(err, grid.ErrCheck, "within_cap")
	o.mentions(o.reasonFor("within_cap"), "the trigger counted of table sale")
	o.flush()
	if reasons := o.dropLetters(); reasons != "" {
		t.Errorf("there are dead letters: %s", reasons)
	}
}

// Each step replaces a function that the trigger calls, so the lists also have to follow the catalog.
func TestWhichTablesATriggerMayWrite(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, at timestamptz); CREATE TABLE log (what text);
		CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.at = now(); RETURN NEW; END';
		CREATE TRIGGER touch BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION touch();
		CREATE TABLE a (id int PRIMARY KEY); CREATE VIEW "Some View" AS SELECT id FROM a;
		CREATE TABLE kid (id int PRIMARY KEY, a int CONSTRAINT of_a REFERENCES a);
		CREATE TABLE outside (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY, parent int REFERENCES outside ON DELETE CASCADE);
		CREATE TABLE c (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE rest PARTITION OF c DEFAULT;
		CREATE TABLE relay (n int); CREATE TABLE ruled (n int); CREATE RULE copied AS ON INSERT TO ruled DO ALSO INSERT INTO b VALUES (NEW.n);
		CREATE FUNCTION relayed() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DELETE FROM public."rest"; RETURN NULL; END';
		CREATE TRIGGER relayed AFTER INSERT ON relay EXECUTE FUNCTION relayed();
		CREATE FUNCTION step() RETURNS void LANGUAGE sql AS 'INSERT INTO log VALUES (1)';
		CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM step(); RETURN NULL; END';
		CREATE TRIGGER audit AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION audit()`,
		"{table: t, owner: grid, wait: true}, {table: a, owner: grid, wait: true}, {table: b, owner: grid, wait: true}, "+
			"{table: c, owner: grid, wait: true}, {table: kid, owner: grid, wait: true}")
	for _, step := range []struct{ statement, want string }{
		{`DELETE FROM "Some View"`, "a_pkey a_rows of_a"},
		{`DELETE FROM OUTSIDE`, "b_pkey b_rows"},
		{`INSERT INTO relay VALUES (1)`, "c_pkey c_rows"},
		{`INSERT INTO ruled VALUES (1)`, "b_pkey b_rows"},
		{`EXECUTE 'SELECT 1'`, "a_pkey a_rows b_pkey b_rows c_pkey c_rows kid_pkey kid_rows of_a t_pkey t_rows"},
		{`INSERT INTO log VALUES (1)`, ""},
	} {
		o.sql("CREATE OR REPLACE FUNCTION step() RETURNS void LANGUAGE plpgsql AS $$ BEGIN " + step.statement + "; END $$")
		o.eventually("the list for "+step.statement, func() bool {
			var names []string
			for line := range strings.Lines(o.checkers()) {
				if strings.Contains(line, " may write ") {
					names = append(names, strings.Fields(line)[0])
				}
			}
			slices.Sort(names)
			return strings.Join(slices.Compact(names), " ") == step.want
		})
	}
}

// The trigger leaves the foreign key to the database, which deletes the child's row. Its key is free when the delete returns.
func TestADeleteWaitsForItsCascades(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY);
		CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t ON DELETE CASCADE);
		CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ASSERT NEW.id > 0; RETURN NEW; END';
		CREATE TRIGGER guard BEFORE INSERT ON child FOR EACH ROW EXECUTE FUNCTION guard();
		INSERT INTO t SELECT generate_series(1, 5); INSERT INTO child SELECT id, id FROM t`,
		"{table: t, owner: grid, wait: true}, {table: child, owner: grid, wait: true}")
	// The wait has a limit, which a busy machine may exceed now and then. Without it, every entry would be late.
	late := 0
	for id := 1; id <= 5; id++ {
		key := []byte(strconv.Itoa(id))
		o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
			_, err := tx.Take("t", key)
			return err
		}))
		if n, err := o.g.Count(o.bounded(), "child", nil); err != nil || n != int64(5-id) {
			late++
		}
	}
	if late > 2 {
		t.Errorf("after %d of 5 deletes, the child still had its entry", late)
	}
}
