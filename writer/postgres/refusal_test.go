package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// keyed are the columns that every mapped table begins with.
const keyed = "id text PRIMARY KEY, grid_partition smallint NOT NULL, grid_version bigint NOT NULL"

// mapped maps a space of a sinktest.Source to a table; a column is given as "name type".
func mapped(id int, table string, columns ...string) postgres.Mapping {
	m := postgres.Mapping{Space: fmt.Sprint("space-", id), Table: table, Columns: []postgres.Column{{Name: "id", Type: "text", From: "$key"}}}
	for _, c := range columns {
		name, typ, _ := strings.Cut(c, " ")
		m.Columns = append(m.Columns, postgres.Column{Name: name, Type: typ})
	}
	return m
}

// deadLetters returns the letters that are at fault, by their keys.
func deadLetters(t *testing.T, w *postgres.Writer) map[string]*datapump.Letter {
	t.Helper()
	letters, err := w.List(t.Context(), datapump.LetterID{}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	byKey := map[string]*datapump.Letter{}
	for i := range letters {
		if !letters[i].Parked {
			byKey[string(letters[i].Key)] = &letters[i]
		}
	}
	return byKey
}

// A serialization failure or a deadlock that a trigger raises is retried, and is no dead letter.
func TestTriggerAsksForARetry(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec(fmt.Sprintf(`CREATE TABLE t (%s); CREATE TABLE busy (code text);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.id IN (SELECT code FROM busy) THEN RAISE 'later' USING ERRCODE = NEW.id; END IF;
			RETURN NEW;
		END $$;
		CREATE TRIGGER refuse BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION refuse()`, keyed))
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{mapped(1, "t")}})
	src := source(1)
	write(t, src, "first", "{}")
	pump := feed(t, w, src)
	flush(t, pump)
	pump.Close()
	for _, code := range []string{"40001", "40P01"} {
		d.exec("INSERT INTO busy VALUES ('" + code + "')")
		last := write(t, src, code, "{}")
		batch := &datapump.Batch{Sections: []datapump.Section{src.Section(last-1, last)}}
		if err := w.Apply(t.Context(), batch); err == nil || !strings.Contains(err.Error(), code) {
			t.Errorf("while the trigger raises %s: %v", code, err)
		}
		d.exec("DELETE FROM busy")
		if err := w.Apply(t.Context(), batch); err != nil {
			t.Errorf("after %s: %v", code, err)
		}
	}
	if n, letters := one[int](d, "SELECT count(*) FROM t"), deadLetters(t, w); n != 3 || len(letters) != 0 {
		t.Errorf("%d rows and %d letters, want 3 and none", n, len(letters))
	}
}

// What a trigger or a policy refuses is one dead letter, whatever its code, also in an image.
// A missing privilege is no fault of a row.
func TestRefusalsOfAnyCode(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	role := one[string](d, "SELECT current_database()::text")
	d.exec(fmt.Sprintf(`CREATE TABLE t (%s);
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN
			IF NEW.id ~ '^[0-9A-Z]{5}$' THEN RAISE 'no' USING ERRCODE = NEW.id; END IF;
			ASSERT NEW.id <> 'assert';
			SELECT 1 INTO STRICT n WHERE NEW.id <> 'strict';
			n := (SELECT 1 UNION SELECT 2 WHERE NEW.id = 'many');
			CASE WHEN NEW.id <> 'case' THEN RETURN NEW; END CASE;
		END $$;
		CREATE TRIGGER refuse BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION refuse();
		ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (id <> 'policy');
		CREATE ROLE %[2]s LOGIN; GRANT CREATE ON DATABASE %[2]s TO %[2]s; GRANT ALL ON t TO %[2]s`, keyed, role))
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn + " user=" + role), Mappings: []postgres.Mapping{mapped(1, "t")}})
	src := source(1)
	bad := strings.Fields("U0001 45000 42501 0A000 55000 53400 40002 XX000 assert strict many case policy")
	for _, key := range bad {
		write(t, src, key, "{}")
		write(t, src, "after "+key, "{}")
	}
	pump := feed(t, w, src)
	check := func() {
		t.Helper()
		flush(t, pump)
		letters := deadLetters(t, w)
		for _, key := range bad {
			if letters[key] == nil {
				t.Fatalf("%s is no dead letter", key)
			}
			err := w.Replay(t.Context(), letters[key].ID())
			if _, refused := errors.AsType[*datapump.RefusedError](err); !refused || strings.Contains(err.Error(), "grant") {
				t.Errorf("replaying %s: %v", key, err)
			}
		}
		if n := one[int](d, "SELECT count(*) FROM t"); n != len(bad) || len(letters) != len(bad) {
			t.Errorf("%d rows and %d letters, want %d of each", n, len(letters), len(bad))
		}
	}
	check()
	pump.Close()
	write(t, src, "after case", `{"again":true}`)
	src.Trim(src.Last())
	pump = feed(t, w, src)
	check()
	pump.Close()

	d.exec("REVOKE INSERT ON t FROM " + role)
	last := write(t, src, "late", "{}")
	err := w.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{src.Section(last-1, last)}})
	if _, wrong := errors.AsType[*postgres.SchemaError](err); !wrong || !strings.Contains(err.Error(), "grant") {
		t.Errorf("without the privilege: %v", err)
	}
}

// Text goes into a typed column that keeps what it says, and into no other.
func TestTextInTypedColumns(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{
		mapped(1, "t", "small smallint", "big bigint", "num numeric", "f float8", "b boolean", "at timestamptz", "txt text"),
	}})
	cases := []struct{ column, json, want, refused string }{
		{"small", `"2"`, "2", ""},
		{"small", `"-2.00"`, "-2", ""},
		{"small", `"1e3"`, "1000", ""},
		{"small", `"32768"`, "", "range"},
		{"small", `"2.5"`, "", "not whole"},
		{"small", `"007"`, "", "no number"},
		{"small", `"+41"`, "", "no number"},
		{"small", `""`, "", "no number"},
		{"big", `"-9223372036854775808"`, "-9223372036854775808", ""},
		{"big", `"9007199254740993.0"`, "9007199254740993", ""},
		{"big", `"9223372036854775808"`, "", "range"},
		{"big", `"1e999999999"`, "", "no number"},
		{"num", `"12.50"`, "12.50", ""},
		{"num", `"12345678901234567890.89"`, "12345678901234567890.89", ""},
		{"num", `"1,234"`, "", "no number"},
		{"num", `"NaN"`, "NaN", ""},
		{"num", `"none"`, "", "no number"},
		{"f", `"0.1"`, "0.1", ""},
		{"f", `"0.10000000000000001"`, "0.1", ""},
		{"f", `"0.00"`, "0", ""},
		{"f", `"1.50E+03"`, "1500", ""},
		{"f", `"9007199254740993"`, "", "more digits"},
		{"f", `"1e-999"`, "", "more digits"},
		{"f", `"1e999"`, "", "range"},
		{"b", `"True"`, "true", ""},
		{"b", `"f"`, "false", ""},
		{"b", `"1"`, "true", ""},
		{"b", `0`, "false", ""},
		{"b", `2`, "", "no boolean"},
		{"at", `"2024-01-02T03:04:05Z"`, "2024-01-02 03:04:05+00", ""},
		{"at", `"2024-01-02 03:04:05.25+01"`, "2024-01-02 02:04:05.25+00", ""},
		{"at", `"2024-01-02T03:04:05.123456789-0530"`, "2024-01-02 08:34:05.123456+00", ""},
		{"at", `"2024-01-02T03:04+01:00"`, "2024-01-02 02:04:00+00", ""},
		{"at", `"1890-01-01 00:53:28+00:53:28"`, "1890-01-01 00:00:00+00", ""},
		{"at", `"2024-01-02T03:04:05"`, "", "zone"},
		{"at", `"2024-02-30T03:04:05Z"`, "", "no time"},
		{"at", `"now"`, "", "no time"},
		{"txt", `8001`, "8001", ""},
		{"txt", `1.10`, "", "kind float"},
	}
	src := source(1)
	for i, c := range cases {
		write(t, src, fmt.Sprint(i), fmt.Sprintf("{%q:%s}", c.column, c.json))
	}
	flush(t, feed(t, w, src))
	d, letters := look(t, dsn), deadLetters(t, w)
	d.exec("SET TIME ZONE 'UTC'")
	for i, c := range cases {
		got, reason := strings.Join(d.lines("SELECT "+c.column+"::text FROM t WHERE id = $1", fmt.Sprint(i)), ""), ""
		if l := letters[fmt.Sprint(i)]; l != nil {
			reason = l.Reason
		}
		if got != c.want || !strings.Contains(reason, c.refused) {
			t.Errorf("%s in %s is %q, refused with %q; want %q, %q", c.json, c.column, got, reason, c.want, c.refused)
		}
	}
}

// Blanks are not cut where only the table knows the length of a column, which may change.
func TestBlanksBeyondTheLengthInTheTable(t *testing.T) {
	dsn := shared.Server(t).NewDatabase(t)
	d := look(t, dsn)
	d.exec("CREATE TABLE t (" + keyed + ", name varchar(3))")
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), Mappings: []postgres.Mapping{mapped(1, "t", "name varchar")}})
	src := sinktest.NewSource(1, space.History{1})
	src.Define(1)
	write(t, src, "fits", `{"name":"äö "}`)
	write(t, src, "long", `{"name":"abc   "}`)
	flush(t, feed(t, w, src))
	letters := deadLetters(t, w)
	if len(letters) != 1 || letters["long"] == nil {
		t.Fatalf("the letters are %v", letters)
	}
	d.exec("ALTER TABLE t ALTER name TYPE varchar(6)")
	if err := w.Replay(t.Context(), letters["long"].ID()); err != nil {
		t.Fatal(err)
	}
	if got := d.lines("SELECT name FROM t ORDER BY id"); !slices.Equal(got, []string{"äö ", "abc   "}) {
		t.Errorf("the table has %q", got)
	}
}
