package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

const salesSchema = `CREATE TABLE buyers (id int PRIMARY KEY, email varchar(9) NOT NULL UNIQUE, visits smallint NOT NULL DEFAULT 0);
	CREATE TABLE sales (id int, no int, buyer int REFERENCES buyers ON DELETE CASCADE, qty int CHECK (qty > 0), PRIMARY KEY (id, no));
	INSERT INTO buyers VALUES (1, 'ann'), (2, 'bob'); INSERT INTO sales VALUES (1, 1, 1, 1);`

// salesSettings has verbs for the source of the connection string, and for further settings of both tables.
const salesSettings = "dsn: %s\ntables: [{table: buyers, owner: grid%s}, {table: sales, owner: grid%[2]s}]"

// refusedBy writes an entry, or deletes it if there is no value. It requires an error that names a constraint, or none for "".
func (s *shop) refusedBy(constraint, name, key, value string) {
	s.Helper()
	err := s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
		if value == "" {
			_, err := tx.Delete(name, []byte(key))
			return err
		}
		return tx.Write(name, grid.Entry{Key: []byte(key), Value: s.fields(value), Kind: grid.Fields})
	})
	if violation, ok := errors.AsType[*space.ConstraintError](err); ok && violation.Name != constraint || !ok && (err != nil || constraint != "") {
		s.Errorf("%s %s %s: got %v, want the constraint %q", name, key, value, err, constraint)
	}
}

func (s *shop) fields(json string) []byte {
	s.Helper()
	fields, err := msgp.FromJSON(nil, []byte(json))
	s.must(err)
	return fields
}

// checkers returns the reader's list of constraints, one a line.
func (s *shop) checkers() (list string) {
	s.Helper()
	all, err := s.g.Readers(s.bounded())
	s.must(err)
	for _, t := range all[0].Tables {
		for _, c := range t.Constraints {
			list += fmt.Sprintf("%s %t %s\n", c.Name, c.Checked, c.Reason)
		}
	}
	return list
}

func (s *shop) definition(name string) space.Definition {
	s.Helper()
	def, err := s.g.Describe(s.bounded(), name)
	s.must(err)
	return def
}

// Constraints are opt-in, follow migrations by the end of a wait, and end with the setting or the reader.
func TestConstraintsFollowTheReader(t *testing.T) {
	t.Parallel()
	s := newShop(t, salesSchema)
	off, on := fmt.Sprintf(salesSettings, s.from(), ""), fmt.Sprintf(salesSettings, s.from(), ", constraints: true")
	notes, err := s.g.CheckReader(s.bounded(), "shop", sinkkinds.Postgres, off)
	s.must(err)
	s.mentions(strings.Join(notes, "\n"), "could check (buyers_email_key)", "could check (sales_buyer_fkey, sales_qty_check)", "set constraints: true")
	alter := func(settings string) {
		s.must(s.g.AlterReader(s.bounded(), "shop", settings, false))
		s.must(s.g.WaitReader(s.bounded(), "shop"))
	}
	migrate := func(statements string) {
		s.must(s.g.FlushSink(s.bounded(), "shop"))
		s.sql(statements)
		s.must(s.g.WaitReader(s.bounded(), "shop"))
	}
	count := func() int { return len(s.definition("buyers").Constraints) + len(s.definition("sales").Constraints) }
	if s.add(off); count() > 0 {
		t.Fatal("there are constraints without the setting")
	}

	alter(on)
	s.refusedBy("buyers_email_key", "buyers", "3", `{"email":"ann"}`)
	s.refusedBy("buyers_email_not_null", "buyers", "3", `{}`)
	s.refusedBy("buyers_email_length", "buyers", "3", `{"email":"0123456789"}`)
	s.refusedBy("buyers_visits_not_null", "buyers", "3", `{"email":"cy","visits":null}`)
	s.refusedBy("buyers_visits_range", "buyers", "3", `{"email":"cy","visits":40000}`)
	s.refusedBy("sales_buyer_fkey", "sales", "2:1", `{"id":2,"no":1,"buyer":3}`)
	s.refusedBy("sales_qty_check", "sales", "2:1", `{"id":2,"no":1,"qty":0}`)
	s.refusedBy("", "buyers", "3", `{"email":"cy"}`)
	// The end of a lease would free a value that the row still has.
	leased := grid.Entry{Key: []byte("3"), Value: s.fields(`{"email":"cy"}`), Kind: grid.Fields, Lease: time.Hour}
	s.mentions(fmt.Sprint(s.g.Transact(s.bounded(), func(tx *grid.Tx) error { return tx.Write("buyers", leased) })), "cannot have a lease")
	_, err = s.g.Renew(s.bounded(), "buyers", leased.Key, time.Hour)
	s.mentions(fmt.Sprint(err), "cannot have a lease")
	before := s.definition("sales")
	if !slices.Equal(before.KeyFields, []string{"id", "no"}) || !slices.ContainsFunc(before.Indexes, func(x space.Index) bool { return x.Name == "buyer" }) {
		t.Errorf("the key fields are %q, and the indexes %v", before.KeyFields, before.Indexes)
	}

	migrate(`ALTER TABLE buyers RENAME email TO mail; ALTER TABLE buyers RENAME CONSTRAINT buyers_email_key TO one_mail;
		ALTER TABLE sales DROP CONSTRAINT sales_qty_check, ADD CONSTRAINT few CHECK (qty < 9)`)
	s.refusedBy("one_mail", "buyers", "4", `{"mail":"ann"}`)
	s.refusedBy("few", "sales", "2:1", `{"id":2,"no":1,"qty":9}`)
	s.refusedBy("", "sales", "2:1", `{"id":2,"no":1,"qty":0,"buyer":2}`)
	if kept := s.definition("sales").Constraints[0]; private.Space.NumberOf(&kept) != private.Space.NumberOf(&before.Constraints[0]) {
		t.Errorf("%+v has become %+v", before.Constraints[0], kept)
	}
	s.refusedBy("", "buyers", "1", "")
	s.wantInTable("SELECT string_agg(id::text, ',') FROM sales", "2")

	if alter(off); count() > 0 {
		t.Error("constraints outlast the setting")
	}
	alter(on)
	if s.must(s.g.RemoveReader(s.bounded(), "shop", false)); count() > 0 {
		t.Error("constraints outlast the reader")
	}
}

// What the grid cannot check exactly is left to the database, and the plan and the status say why.
func TestConstraintsLeftToTheDatabase(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range 40 {
		fmt.Fprintf(&many, ", CONSTRAINT long%02d CHECK (a <> '%s')", i, strings.Repeat("x", 100+i))
	}
	s := newShop(t, `CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false); CREATE COLLATION english (provider = icu, locale = 'en');
	CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
	CREATE DOMAIN small AS int NOT NULL CONSTRAINT is_small CHECK (VALUE < 9);
	CREATE TABLE other (id int PRIMARY KEY, p int);
	CREATE TABLE p (id int PRIMARY KEY, a int UNIQUE, b int, UNIQUE (a, b), name text COLLATE loose UNIQUE, word text COLLATE english CHECK (word > 'a'),
		amount real UNIQUE, token uuid DEFAULT gen_random_uuid() UNIQUE, twice int GENERATED ALWAYS AS (a * 2) STORED CHECK (twice < 99), r int4range,
		CONSTRAINT apart EXCLUDE USING gist (r WITH &&), x small, y small);
	CREATE UNIQUE INDEX lower_word ON p (lower(word)); CREATE UNIQUE INDEX even ON p (b) WHERE a % 2 = 0;
	ALTER TABLE other ADD CONSTRAINT outside FOREIGN KEY (p) REFERENCES p;
	CREATE TABLE c (id int PRIMARY KEY, a int, b int, CONSTRAINT to_other FOREIGN KEY (a) REFERENCES other, CONSTRAINT whole FOREIGN KEY (a, b) REFERENCES p (a, b) MATCH FULL,
		CONSTRAINT updated FOREIGN KEY (a) REFERENCES p (a) ON UPDATE CASCADE, CONSTRAINT by_key FOREIGN KEY (a) REFERENCES p ON UPDATE CASCADE,
		CONSTRAINT reset FOREIGN KEY (a) REFERENCES p ON DELETE SET DEFAULT, CONSTRAINT half FOREIGN KEY (a, b) REFERENCES p (a, b) ON DELETE SET NULL (b));
	ALTER TABLE c ADD CONSTRAINT later FOREIGN KEY (b) REFERENCES p NOT VALID, ADD CONSTRAINT soon CHECK (a > 0) NOT VALID;
	CREATE TABLE fired (id int PRIMARY KEY, a int UNIQUE CHECK (a > 0)); CREATE TRIGGER first BEFORE INSERT ON fired FOR EACH ROW EXECUTE FUNCTION keep();
	CREATE TABLE part (id int PRIMARY KEY, a int UNIQUE CHECK (a > 0)); ALTER TABLE c ADD CONSTRAINT to_part FOREIGN KEY (a) REFERENCES part;
	CREATE TABLE leased (id int PRIMARY KEY, a int UNIQUE);
	CREATE TABLE wide (id int PRIMARY KEY, a text NOT NULL`+many.String()+`)`)
	plan, err := sinkkinds.PlanReader(s.bounded(), s.from(), []string{"p", "c", "fired", "part", "leased", "wide"}, source.OwnerGrid)
	s.must(err)
	_, err = s.g.CreateSpace(s.bounded(), space.Definition{Name: "leased", Shape: space.ShapeFields, Lease: patience})
	s.must(err)
	s.add(strings.Replace(plan, "space: part\n", "space: part\n    where: a > 5\n", 1))
	list := s.checkers()
	s.mentions(list, "part_a_key false table part has a where", "to_part false table part has a where", "leased_a_key false the entries of space leased have leases")
	for name, reason := range map[string]string{
		"p_pkey": "", "p_a_b_key": "", "by_key": "", "is_small": "", "p_x_not_null": "", "part_a_check": "", "long00": "", "wide_a_not_null": "",
		"p_name_key": "its collation", "p_word_check": "it depends on the collation", "p_amount_key": "equal values of column amount",
		"p_token_key": "", "p_twice_check": "the database computes column twice", "apart": "the grid has no such",
		"lower_word": "it uses lower with a collation", "even": "its condition cannot be evaluated", "outside": "it belongs to table other",
		"to_other": "table other is not in this reader", "whole": "it is MATCH FULL", "updated": "it has an action ON UPDATE", "reset": "it is ON DELETE SET DEFAULT",
		"half": "it sets only some", "later": "", "soon": "", "long39": "",
		"fired_a_key": "table fired has the BEFORE trigger first", "fired_a_check": "table fired has the BEFORE trigger first", "first": "its function may do more",
	} {
		s.mentions(list, fmt.Sprintf("%s %t %s", name, reason == "", reason))
		s.mentions(plan, strings.TrimSuffix("  "+name+": "+reason, ": ")+map[bool]string{true: "\n"}[reason == ""])
	}
	s.refusedBy("is_small", "p", "1", `{"x":1,"y":9}`)
	s.refusedBy("y", "p", "1", `{"x":1}`)
	s.refusedBy("wide_a_not_null", "wide", "1", `{}`)
	s.refusedBy("fired_a_check", "fired", "1", `{"a":0}`)
}

// What the grid accepts at its commit reaches tables whose foreign keys are not deferrable, also if no order of statements would
// do. The database may have removed the children of a cascade before the sink does.
func TestConstraintsReachTheTables(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE p (id int PRIMARY KEY, code int UNIQUE);
		CREATE TABLE c (id int PRIMARY KEY, keeps int REFERENCES p ON DELETE RESTRICT, code int REFERENCES p (code),
			falls int REFERENCES p ON DELETE CASCADE, loses int REFERENCES p ON DELETE SET NULL);
		INSERT INTO p VALUES (1, 1), (2, 2), (3, 3), (4, 4); INSERT INTO c VALUES (1, 1, 2, NULL, 4), (2, NULL, NULL, 4, NULL)`)
	s.read("{table: p, owner: shared, constraints: true}, {table: c, owner: shared, constraints: true}")
	type parent struct {
		ID   int `grid:"id,key"`
		Code int `grid:"code"`
	}
	parents := spaceOf[parent](s, "p")
	for _, writes := range [][]parent{{{1, 0}, {1, 5}}, {{2, 6}, {3, 2}}, {{4, 0}}} { // no code is a delete
		s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) (err error) {
			for i := 0; i < len(writes) && err == nil; i++ {
				if writes[i].Code == 0 {
					_, err = parents.In(tx).Delete(writes[i].ID)
				} else {
					err = parents.In(tx).Write(writes[i])
				}
			}
			return err
		}))
	}
	s.wantInTable("SELECT concat((SELECT string_agg(p::text, '' ORDER BY id) FROM p), ' ', (SELECT string_agg(c::text, '') FROM c))", "(1,5)(2,6)(3,2) (1,1,2,,)")
}
