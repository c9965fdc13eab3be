package pgoracle

import (
	"fmt"
	"strings"
	"time"
)

// Input is a value as an application gives it to the grid, and as SQL gets it in a parameter. The zero value is null.
type Input struct {
	Go  any
	SQL []byte
}

// trait is some columns with their constraints, as a framework's migration writes them. In its statements, $T stands for the table.
type trait struct {
	columns []traitColumn
	// real are the statements for the grid's copy. judge replaces them in the reference, if it is set: it defers the constraint.
	real, judge string
	// unique says that it has an index which a partitioned table cannot have. waits says that only the database can check it.
	unique, waits bool
	// exclusive says that it cannot be deferred, so that the order of two writes to its table would matter.
	exclusive bool
}

// traitColumn is a column with the values that are drawn for it. The table may refuse the odd ones.
type traitColumn struct {
	name, definition string
	usual, odd       []Input
	// volatile says that its default or a trigger gives it values that differ between the copies.
	volatile bool
}

func texts(values ...string) (all []Input) {
	for _, v := range values {
		all = append(all, Input{v, []byte(v)})
	}
	return all
}

func numbers[T int | float64](values ...T) (all []Input) {
	for _, v := range values {
		all = append(all, Input{v, fmt.Append(nil, v)})
	}
	return all
}

// times parses RFC 3339.
func times(values ...string) (all []Input) {
	for _, v := range values {
		at, _ := time.Parse(time.RFC3339Nano, v) // the values are constants
		all = append(all, Input{at, []byte(v)})
	}
	return all
}

func numbered(format string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}

func upTo(n int) (all []Input) {
	for i := range n {
		all = append(all, numbers(i)...)
	}
	return all
}

func input(value any, sql string) Input { return Input{value, []byte(sql)} }

// uniqueTrait has a unique index. The judge has it as an exclusion constraint, since an index on expressions cannot be deferred.
func uniqueTrait(where string, expressions []string, columns ...traitColumn) trait {
	if where != "" {
		where = " WHERE (" + where + ")"
	}
	return trait{
		columns: columns, unique: true,
		real:  "CREATE UNIQUE INDEX ON $T (" + strings.Join(expressions, ", ") + ")" + where,
		judge: "ALTER TABLE $T ADD EXCLUDE (" + strings.Join(expressions, " WITH =, ") + " WITH =)" + where + " DEFERRABLE INITIALLY DEFERRED",
	}
}

func checkTrait(condition string, columns ...traitColumn) trait {
	return trait{columns: columns, real: "ALTER TABLE $T ADD CHECK (" + condition + ")"}
}

func waiting(t trait) trait {
	t.waits = true
	return t
}

// frameworkPrelude creates what the traits share.
const frameworkPrelude = `CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updated_at = now(); RETURN NEW; END';
CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF NEW.level = 13 THEN RAISE EXCEPTION ''unlucky''; END IF; RETURN NEW; END';
CREATE FUNCTION is_even(int) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT $1 % 2 = 0';
CREATE TYPE status AS ENUM ('new', 'paid', 'void');
`

// traits returns the catalogue. Pools are small, so that values collide.
func traits() []trait {
	addresses := texts(append(numbered("a%d@example.com", 14), "A1@Example.com", "A2@EXAMPLE.COM", "é@example.com", "É@example.com")...)
	visitors := texts("", " ", "a\x00", "\xff", "'; --", "\\", "𝒳")
	uuids := texts(numbered("00000000-0000-4000-8000-0000000000%02d", 16)...)
	zones := numbered("Continent/A_City_With_A_Long_Name_%d", 150)
	return []trait{
		{
			columns: []traitColumn{{name: "updated_at", definition: "timestamptz NOT NULL DEFAULT now()", volatile: true}},
			real:    "CREATE TRIGGER touch BEFORE UPDATE ON $T FOR EACH ROW EXECUTE FUNCTION touch()",
		},
		uniqueTrait("", []string{"seat"}, traitColumn{name: "seat", definition: "int", usual: upTo(16), odd: numbers(1 << 31)}),
		uniqueTrait("", []string{"email"}, traitColumn{name: "email", definition: "public.citext", usual: addresses, odd: visitors}),
		uniqueTrait("", []string{"lower(login)"}, traitColumn{name: "login", definition: "varchar(255)", usual: addresses, odd: visitors}),
		uniqueTrait("deleted_at IS NULL", []string{"slug"},
			traitColumn{name: "slug", definition: "text", usual: texts(numbered("s%d", 10)...), odd: visitors},
			traitColumn{name: "deleted_at", definition: "timestamp(6)", usual: append(times("2020-01-01T00:00:00Z"), Input{})}),
		uniqueTrait("", []string{"code"}, traitColumn{name: "code", definition: "char(3)", usual: texts(numbered("c%d", 16)...), odd: texts("c1 ", "c1   ", "four")}),
		uniqueTrait("", []string{"room", "day", "hour"},
			traitColumn{name: "room", definition: "smallint", usual: upTo(3), odd: numbers(40000)},
			traitColumn{name: "day", definition: "date", usual: texts("2024-02-28", "2024-02-29"), odd: texts("2023-02-29", "")},
			traitColumn{name: "hour", definition: "time", usual: texts("09:00:00", "10:30:00", "23:59:59"), odd: texts("25:00:00")}),
		uniqueTrait("", []string{"sent"}, traitColumn{
			name: "sent", definition: "timestamp(3)", usual: times(numbered("2024-01-01T00:00:00.%03d4Z", 16)...), odd: times("2024-01-01T00:00:00.0016Z", "0001-01-01T00:00:00Z"),
		}),
		uniqueTrait("", []string{"token"}, traitColumn{
			name: "token", definition: "uuid NOT NULL DEFAULT gen_random_uuid()", usual: uuids, odd: texts("", "no uuid"), volatile: true,
		}),
		uniqueTrait("", []string{"major", "coalesce(minor, 0)"},
			traitColumn{name: "major", definition: "int", usual: upTo(8)}, traitColumn{name: "minor", definition: "int", usual: append(upTo(2), Input{})}),
		checkTrait("char_length(title) <= 255", traitColumn{
			name: "title", definition: "text", usual: texts("a", strings.Repeat("é", 255)), odd: append(texts(strings.Repeat("a", 256)), visitors...),
		}),
		checkTrait("weight >= 0", traitColumn{name: "weight", definition: "double precision", usual: numbers(0, 1.5, 1e300), odd: numbers(-1e-300, -2)}),
		checkTrait("paid - back >= 0",
			traitColumn{name: "paid", definition: "numeric(10,2)", usual: texts("10.00", "99.99", "5.25"), odd: texts("100000000.00", "x")},
			traitColumn{name: "back", definition: "numeric(10,2) NOT NULL DEFAULT 0", usual: texts("0.00", "5.25", "5.26")}),
		checkTrait("btrim(name) <> ''", traitColumn{name: "name", definition: "varchar(8) NOT NULL DEFAULT 'n'", usual: texts("ann", " bob "), odd: append(texts("too long a name"), visitors...)}),
		{columns: []traitColumn{{name: "state", definition: "status NOT NULL DEFAULT 'new'", usual: texts("new", "paid", "void"), odd: texts("", "Paid")}}},
		{
			columns: []traitColumn{{name: "zone", definition: "$T_zone", usual: texts(zones[0], zones[149]), odd: texts("Continent/Nowhere")}},
		},
		{columns: []traitColumn{{
			name: "meta", definition: "jsonb NOT NULL DEFAULT '{}'",
			usual: []Input{input(map[string]int{"a": 1}, `{"a":1}`), input([]int{}, "[]"), input(false, "false")},
			odd:   []Input{input(map[string]string{"a": "\x00"}, `{"a":"\u0000"}`), input(map[string]int{"\x00": 1}, `{"\u0000":1}`)},
		}}},
		{columns: []traitColumn{{
			name: "ranks", definition: "int[]",
			usual: []Input{input([]int{1, 2}, "{1,2}"), input([]int{}, "{}"), input([][]int{{1}, {2}}, "{{1},{2}}")},
			odd:   []Input{input([]string{"x"}, "{x}"), input([][]int{{1}, {1, 2}}, "{{1},{1,2}}"), input([]int{1 << 31}, "{2147483648}")},
		}}},
		{columns: []traitColumn{{
			name: "tags", definition: "varchar(3)[] DEFAULT '{}'",
			usual: []Input{input([]string{"a", "b c"}, `{a,"b c"}`)}, odd: []Input{input([]string{"four"}, "{four}"), input([]string{"\x00"}, "{\x00}")},
		}}},

		waiting(checkTrait("ends > made",
			traitColumn{name: "made", definition: "timestamptz NOT NULL DEFAULT now()", volatile: true},
			traitColumn{name: "ends", definition: "timestamptz", usual: times("2999-01-01T00:00:00Z"), odd: times("1999-01-01T00:00:00Z")})),
		waiting(checkTrait("is_even(pairs)", traitColumn{name: "pairs", definition: "int", usual: numbers(0, 2, 4, 5)})),
		waiting(checkTrait("handle ~ '^[a-z]+$'", traitColumn{name: "handle", definition: "text", usual: texts("ann", "bob", "Cy"), odd: visitors})),
		waiting(trait{columns: []traitColumn{{name: "ip", definition: "inet", usual: texts("10.0.0.1", "::1", "10.0.0.0/8"), odd: texts("", "10.0.0.256", "localhost")}}}),
		waiting(trait{columns: []traitColumn{{name: "term", definition: "interval", usual: texts("P1D", "PT1H30M"), odd: texts("soon", "")}}}),
		waiting(trait{
			columns: []traitColumn{{name: "level", definition: "int", usual: numbers(1, 2, 3, 13)}},
			real:    "CREATE TRIGGER guard BEFORE INSERT OR UPDATE ON $T FOR EACH ROW EXECUTE FUNCTION guard()",
		}),
		waiting(trait{
			columns: []traitColumn{{name: "during", definition: "int4range", usual: texts(append(numbered("[%[1]d0,%[1]d9)", 10)[1:], "[15,25)")...), odd: texts("[9,1)", "x")}},
			real:    "ALTER TABLE $T ADD EXCLUDE USING gist (during WITH &&)", unique: true, exclusive: true,
		}),
	}
}

// zoneType returns the statement that creates the long enum of a table.
func zoneType(table string) string {
	return fmt.Sprintf("CREATE TYPE %s_zone AS ENUM ('%s')", table, strings.Join(numbered("Continent/A_City_With_A_Long_Name_%d", 150), "', '"))
}
