package space

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// SQL types survive the encoding of a definition in their places, and earlier releases see only stored types.
func TestSQLTypesInADefinition(t *testing.T) {
	t.Parallel()
	id, price := Field{Path: "id", Type: predicate.String, SQL: "uuid"}, Field{Path: "price", Type: predicate.Decimal}
	day, count := Field{Path: "day", SQL: "date"}, Field{Path: "n", Type: predicate.Int}
	for _, c := range []struct{ fields, bare []Field }{
		{fields: []Field{id, price, day}},
		{[]Field{price, id, count}, []Field{{Path: "price"}, {Path: "id", Type: predicate.String}, count}},
	} {
		def := Definition{ID: 1, Name: "s", Shape: ShapeFields, Fields: c.fields}
		got, err := DecodeDefinition(AppendDefinition(nil, &def))
		if err != nil || !slices.Equal(got.Fields, c.fields) || got.Level() != LevelConstraints || !slices.Equal(got.Bare().Fields, c.bare) {
			t.Errorf("%+v became %+v, %v", c.fields, got.Fields, err)
		}
	}
	for _, sql := range []string{"enum()", "enum(a|a)", `enum(\a)`, "time(7)", "uuid[][]", "number", "enum(" + strings.Repeat("a", MaxWideBytes) + ")"} {
		if def := (Definition{Name: "s", Fields: []Field{{Path: "f", SQL: sql}}}); def.Validate() == nil {
			t.Errorf("%.20s is accepted", sql)
		}
	}
}

// Each part of a key gets the spelling of its own field.
func TestStoredKey(t *testing.T) {
	t.Parallel()
	const upper = "A0EEBC999C0B4EF8BB6D6BB9BD380A11"
	const lower = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
	fields := []Field{{Path: "id", SQL: "uuid"}, {Path: "at", SQL: "timeofday"}}
	for _, c := range []struct {
		def       Definition
		key, want string
	}{
		{Definition{Key: "id"}, "{" + upper + "}", lower},
		{Definition{Key: "id"}, "sixteen letters.", "sixteen letters."},
		{Definition{Key: "name", Routing: "id"}, "{" + upper + "}" + upper, "{" + lower + "}" + upper},
		{Definition{KeyFields: []string{"name", "id", "at"}}, upper + ":" + upper + `:9\:00`, upper + ":" + lower + `:09\:00\:00`},
	} {
		c.def.Fields = fields
		if got := c.def.storedKey([]byte(c.key)); string(got) != c.want {
			t.Errorf("%s became %s instead of %s", c.key, got, c.want)
		}
		if refused := c.def.misspellsKey(&Op{Code: OpWrite, Key: []byte(c.key)}); refused != (c.key != c.want) {
			t.Errorf("a write of %s is refused: %t", c.key, refused)
		}
	}
}

// A partition binds a filter again, which must not change it. What the grid cannot answer is refused.
func TestBindSQLTypes(t *testing.T) {
	t.Parallel()
	def := Definition{Name: "s", Fields: []Field{
		{Path: "e", SQL: "enum(z|m|a)"}, {Path: "d", SQL: "date"}, {Path: "days", SQL: "date[]"}, {Path: "ns", SQL: "opaque(numeric)[]"},
	}}
	for text, want := range map[string]string{
		"e > 'z'": "e in ('a', 'm')", "e > 'a'": "e <> e", "d >= ts '2026-03-05T10:00:00Z'": "d > '2026-03-05'",
		"days contains '2026-3-5'": "days contains '2026-03-05'", "any(days, _ < '2026-3-5')": "any(days, _ < '2026-03-05')",
		"e = 'x'": "none of the labels", "d < created": "of type date", "d + 1 > 2": "of type date", "ns contains 1.5": "of type numeric[]",
		"any(ns, _ = 1.5)": "of type numeric", "d < '0044-03-15 BC'": "1 to 9999",
	} {
		p, err := predicate.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		_, bound, err := def.BindFilter(nil, p.Append(nil))
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", text, err)
			}
			continue
		}
		_, again, _ := def.BindFilter(nil, bound)
		if p, err = predicate.Decode(bound); err != nil || p.String() != want || !bytes.Equal(again, bound) {
			t.Errorf("%s became %v, %v", text, p, err)
		}
	}
}
