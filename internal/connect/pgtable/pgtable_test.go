package pgtable_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable/pgtabletest"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// The server's defaults differ from Settings, so the tests fail if one of those is missing.
var shared = postgrestest.Shared{Settings: []string{
	"datestyle = 'German'", "timezone = 'Asia/Kolkata'", "intervalstyle = 'sql_standard'", "bytea_output = 'escape'", "extra_float_digits = 0",
}}

func TestMain(m *testing.M) {
	code := m.Run()
	shared.Close()
	os.Exit(code)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// connect returns a connection to a new database, inside a transaction that has run sql.
func connect(t *testing.T, sql string) *pgx.Conn {
	conn := must(pgx.Connect(t.Context(), shared.Server(t).NewDatabase(t)))
	t.Cleanup(func() { conn.Close(t.Context()) })
	must(conn.Exec(t.Context(), "BEGIN; "+pgtable.SetLocal()+"; "+sql))
	return conn
}

func copyRows(t *testing.T, conn *pgx.Conn, c *pgtable.Codec) (rows [][][]byte) {
	var out bytes.Buffer
	must(conn.PgConn().CopyTo(t.Context(), &out, fmt.Sprintf("COPY (SELECT %s FROM %s) TO STDOUT", c.SelectList(), c.Table.SQL())))
	for line := range bytes.Lines(out.Bytes()) {
		rows = append(rows, pgtable.SplitCopyLine(nil, line))
	}
	return rows
}

// Every row becomes a canonical entry that its space accepts, and that converts back to the same row.
func TestRowsRoundTrip(t *testing.T) {
	conn := connect(t, pgtabletest.EveryType+`
		INSERT INTO every_type (id, stamp, instant) VALUES (100, '0044-03-15 12:00 BC', '12345-01-01 00:00+00'),
			(101, '0001-02-29 BC', '0001-01-01 00:00+00 BC');
		CREATE TABLE every_copy (LIKE every_type)`)
	c := must(pgtable.NewCodec(must(pgtable.Describe(t.Context(), conn, "every_type")), pgtable.Options{}))
	def := c.Definition("every")
	if err := def.Validate(); err != nil || def.Key != "id" {
		t.Fatalf("%+v: %v", def, err)
	}
	entries := map[string][]byte{}
	for _, row := range copyRows(t, conn, c) {
		key, value := must(c.AppendKey(nil, row)), must(c.AppendValue(nil, row))
		entries[string(key)] = value
		if !msgp.IsCanonical(value) {
			t.Errorf("row %s is not canonical", key)
		}
		if kept, err := declared.Value(&def, key, space.KindFields, value); string(key) != "100" && !bytes.Equal(kept, value) {
			t.Errorf("the space changes row %s: %v", key, err)
		}
		var casts []string
		var args []any
		for i, column := range c.Columns {
			casts, args = append(casts, fmt.Sprintf("$%d::text::%s", i+1, column.Type.Cast)), append(args, nil)
			if field, _ := msgp.Field(value, column.Name); msgp.KindOf(field) != msgp.Nil {
				args[i] = string(must(column.Type.AppendText(nil, field)))
			}
		}
		must(conn.Exec(t.Context(), "INSERT INTO every_copy VALUES ("+strings.Join(casts, ", ")+")", args...))
	}
	var differences int
	if err := conn.QueryRow(t.Context(), pgtabletest.Differences).Scan(&differences); err != nil || differences != 0 || len(entries) != 11 {
		t.Errorf("%d of %d rows differ: %v", differences, len(entries), err)
	}
	for _, tt := range [][3]string{
		{"1", "big", `9007199254740993`}, {"1", "whole", `123456789012345678`}, {"1", "money_like", `"12.50"`}, {"1", "r", `0.1`},
		{"1", "day", `"2024-02-29"`}, {"1", "stamp", `{"$time":"2024-01-02T03:04:05.678901Z"}`}, {"1", "instant", `{"$time":"2024-01-02T02:04:05Z"}`},
		{"1", "span", `"P1Y2M-3DT4H5M6.7S"`}, {"1", "padded", `"ab"`}, {"1", "ints", `[[1,2],[3,null]]`}, {"1", "doubled", `2`},
		{"1", "jb", `{"a":[1,2.5,null,"x"],"b":{"c":true}}`}, {"2", "jb", `{"$json":"null"}`}, {"9", "jb", `null`}, {"2", "d", `"NaN"`},
		{"2", "stamp", `{"$time":"9999-12-31T23:59:59.999999999Z"}`}, {"3", "d", `{"$float":"-Inf"}`}, {"3", "ints", `"[0:1]={7,8}"`},
		{"101", "stamp", `{"$time":"0000-02-29T00:00:00Z"}`}, {"101", "instant", `{"$time":"0000-01-01T00:00:00Z"}`},
	} {
		field, _ := msgp.Field(entries[tt[0]], tt[1])
		if got := must(msgp.AppendJSON(nil, field)); string(got) != tt[2] {
			t.Errorf("%s of row %s is %s, want %s", tt[1], tt[0], got, tt[2])
		}
	}
}

// A row has one key, which leads back to the row. Other spellings are refused.
func TestKeysAreReversible(t *testing.T) {
	conn := connect(t, `
		CREATE TABLE k (n int, s text, u uuid, at timestamp, b bytea, c char(4), f bool, day date);
		INSERT INTO k VALUES (-7, '{a}:5\', 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', '2024-01-02 03:04:05.5', 'raw', 'ab', true, '2024-01-02')`)
	table := must(pgtable.Describe(t.Context(), conn, "public.k"))
	for _, tt := range []struct{ key, routing, want, refused string }{
		{"n", "", "-7", "007 +7 7.0 1e1 {a}7 x -0"},
		{"s", "", `{a}:5\`, "\xff"},
		{"u", "", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"},
		{"at", "", "2024-01-02T03:04:05.5Z", "now 2024-01-02T04:04:05.5+01:00 2024-01-02T03:04:05.5"},
		{"s n", "", `{a}\:5\\:-7`, `a a:1:2 \a:1 a\:1 a:`},
		{"b c f day", "", "raw:ab:true:2024-01-02", "raw:ab:t:2024-01-02 raw:ab:true:today"},
		{"n", "c", "{ab}-7", "-7 {}-7 ab}-7"},
		{"c n", "c", "{ab}-7", "{ab}ab:-7"},
		{"n", "n", "{-7}-7", "{1}2"},
	} {
		c := must(pgtable.NewCodec(table, pgtable.Options{Key: strings.Fields(tt.key), Routing: tt.routing}))
		if got := must(c.AppendKey(nil, copyRows(t, conn, c)[0])); string(got) != tt.want {
			t.Errorf("the key of (%s) is %s, want %s", tt.key, got, tt.want)
		}
		row := must(c.KeyRow([]byte(tt.want)))
		for _, i := range c.Key {
			var same bool
			query := fmt.Sprintf("SELECT %s = $1::text::%s FROM k", c.Columns[i].SQL(), c.Columns[i].Type.Cast)
			if err := conn.QueryRow(t.Context(), query, string(row[i])).Scan(&same); err != nil || !same {
				t.Errorf("key %s gives %s = %s: %v", tt.want, c.Columns[i].Name, row[i], err)
			}
		}
		for key := range strings.FieldsSeq(tt.refused) {
			if _, err := c.KeyRow([]byte(key)); err == nil {
				t.Errorf("(%s) accepts the key %q", tt.key, key)
			}
		}
	}
}

// The catalog gives keys, defaults and indexes, and one error names everything that prevents a mapping.
func TestDescribe(t *testing.T) {
	conn := connect(t, `
		CREATE TYPE address AS (city text);
		CREATE TABLE bad (home address, homes address[], rel regclass);
		CREATE TABLE "Good" (a int NOT NULL, b serial, c text, g int GENERATED ALWAYS AS (a) STORED, UNIQUE (b, a) INCLUDE (c)) PARTITION BY HASH (a);
		CREATE INDEX ON "Good" USING hash (c); CREATE INDEX ON "Good" (lower(c)); CREATE INDEX ON "Good" (a) WHERE a > 0`)
	good := must(pgtable.Describe(t.Context(), conn, "Good"))
	def := must(pgtable.NewCodec(good, pgtable.Options{})).Definition("good")
	got := fmt.Sprintln(good.Key(), good.Column("a").Default, good.Column("b").Default, good.Column("g").Generated, string(good.Kind), def.Indexes)
	if want := "[b a] false true true p [{b_a [b a] true} {c [c] false}]\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
	_, err := pgtable.NewCodec(must(pgtable.Describe(t.Context(), conn, "bad")), pgtable.Options{Routing: "nope"})
	for _, want := range []string{"no primary key", "no column nope", "home of table bad has the type address,", "address[]", "regclass"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v\nlacks %q", err, want)
		}
	}
	if _, err := pgtable.Describe(t.Context(), conn, "good"); !errors.Is(err, pgtable.ErrNoTable) {
		t.Errorf("a missing table gives %v", err)
	}
}
