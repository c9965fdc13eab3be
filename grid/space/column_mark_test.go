package space_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sortbound"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Marks survive the encoding of a definition, earlier releases do not see them, and a partition takes them from their level on.
func TestMarksInADefinition(t *testing.T) {
	t.Parallel()
	fields := []space.Field{{Path: "price", Column: "real"}, {Path: "id", Type: predicate.String, SQL: "uuid"}, {Path: "d", Type: predicate.Decimal, Column: "plain"}}
	def := space.Definition{ID: 1, Name: "prices", Shape: space.ShapeFields, Fields: fields}
	encoded := space.AppendDefinition(nil, &def)
	got, err := space.DecodeDefinition(encoded)
	if bare := got.Bare(); err != nil || !slices.Equal(got.Fields, fields) || private.Space.HasColumns(&bare) || !bytes.HasSuffix(encoded, []byte{57, 3, 3, 0, 1}) {
		t.Errorf("%x became %+v, %v", encoded, got.Fields, err)
	}
	for level, want := range map[space.Level]bool{space.LevelConstraints: false, space.LevelColumns: true} {
		l := newPriceList(t, level)
		defined := l.apply(space.DefineCommand(&def)).Code == space.OK
		_, _, code := l.p.Match(nil, 1, nil, l.where("sql_real(price) > 1"), 0, 1, 1<<20, true)
		if defined != want || (code == space.OK) != want {
			t.Errorf("level %d: defined %t, a cast %v", level, defined, code)
		}
	}
	for _, f := range []space.Field{{Path: "f", Column: "other"}, {Path: "f", Type: predicate.String, Column: "real"}} {
		if (&space.Definition{Name: "s", Fields: []space.Field{f}}).Validate() == nil {
			t.Errorf("%+v is accepted", f)
		}
	}
}

// A filter that has been bound to columns reads back from its text and its encoding, and binding it again changes nothing.
func TestBindColumns(t *testing.T) {
	t.Parallel()
	def := space.Definition{Name: "s", Fields: []space.Field{
		{Path: "r", Column: "real"},
		{Path: "f", Column: "double"},
		{Path: "n", Type: predicate.Int, Column: "numeric"},
		{Path: "rs", SQL: "number[]", Column: "real"},
		{Path: "s", Type: predicate.String, Column: "ascii"},
		{Path: "doc", SQL: "jsonb", Column: "plain"},
	}}
	for text, want := range map[string]string{
		"r = '0.1'": "sql_real(r) = 0.10000000149011612", "f + 1 not in ('NaN', 2)": "sql_double(f) + 1 not in (2, 'NaN')", "n = 1": "n = 1",
		"n / 2 > 1": "decimal(sql_numeric(n)) / decimal '2' > decimal '1'", "rs contains 1": "any(sql_numbers(rs), sql_real(_) = 1)",
		"s ilike 'a%'": "sql_lower(s) ilike 'a%'", "doc.a + 1 > n": "sql_part(doc.a) + 1 > n", "decimal(doc.a) > 1": "decimal(sql_part(doc.a)) > decimal '1'",
	} {
		l := &priceList{T: t}
		_, bound, err := def.BindFilter(nil, l.where(text))
		_, again, _ := def.BindFilter(nil, bound)
		if p, _ := predicate.Decode(bound); err != nil || p == nil || p.String() != want || !bytes.Equal(l.where(want), bound) || !bytes.Equal(again, bound) {
			t.Errorf("%s became %v, %v", text, p, err)
		}
	}
}

// rankedPrices has the values of a real with their ranks in SQL. The empty one is an absent field.
var rankedPrices = []struct {
	json string
	rank int
}{{"-1", 0}, {"0", 1}, {`"-0"`, 1}, {"0.1", 2}, {"0.10000000149011612", 2}, {"7", 3}, {`"NaN"`, 4}, {"null", 5}, {"", 5}}

// markedPrices returns entries whose price is marked after half of them have been written, and the rank of each key.
func markedPrices(t *testing.T) (l *priceList, ranks []int) {
	const entries = 200
	l, random := newPriceList(t, space.LevelColumns), rand.New(rand.NewPCG(1, 2))
	for i := range entries {
		if i == entries/2 {
			l.def.Fields = []space.Field{{Path: "price", Column: "real"}}
			l.apply(space.DefineCommand(&l.def))
		}
		price, fields := rankedPrices[random.IntN(len(rankedPrices))], `{"other":1}`
		if ranks = append(ranks, price.rank); price.json != "" {
			fields = `{"price":` + price.json + `}`
		}
		l.do(space.Op{Code: space.OpWrite, Key: fmt.Append(nil, i), Value: l.json(fields)})
	}
	return l, ranks
}

func (l *priceList) page(sort space.Sort, condition []byte) (keys []string, next []byte) {
	l.Helper()
	sort.By = "price"
	*private.Space.SQLOrder(&sort) = sortbound.SQLOrder{NullsLast: true, Cast: uint8(private.Space.Column(&l.def, "price").Cast())}
	r, err := space.NewRanking(sort)
	if err != nil {
		l.Fatal(err)
	}
	if code := l.p.Rank(r, 1, nil, condition, false); code != space.OK {
		l.Fatalf("%+v: %v", sort, code)
	}
	entries, next := r.Page()
	for _, e := range entries {
		keys = append(keys, string(e.Key))
	}
	return keys, next
}

// The order of a column is an index walk from any cursor: with a scan limit of 2, no page is refused.
func TestNullsLastWalksTheIndex(t *testing.T) {
	t.Parallel()
	l, ranks := markedPrices(t)
	for text, within := range map[string][2]int{"true": {0, 5}, "price is not null": {0, 4}, "price > 0": {2, 4}, "price <= 0.1": {0, 1}, "price = 0": {1, 1}} {
		var want []string
		for rank := within[0]; rank <= within[1]; rank++ {
			for key := range ranks {
				if ranks[key] == rank {
					want = append(want, fmt.Sprint(key))
				}
			}
		}
		for _, descending := range []bool{false, true} {
			var got []string
			for sort, more := (space.Sort{Descending: descending, Limit: 3}), true; more; more = sort.After != nil {
				var keys []string
				keys, sort.After = l.page(sort, l.where(text))
				got = append(got, keys...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, descending %t:\n got %v\nwant %v", text, descending, got, want)
			}
			slices.Reverse(want)
		}
	}
	if got, want := l.keys(l.json(`{"price":0.1}`), nil), l.keys(nil, l.where("price = '0.1'")); got == "" || got != want {
		t.Errorf("a template finds %q instead of %q", got, want)
	}
}

// The bound of an ordered query keeps the order of its column.
func TestBoundOfAColumn(t *testing.T) {
	t.Parallel()
	b := sortbound.Bound{By: "f", SQLOrder: sortbound.SQLOrder{NullsLast: true, Cast: 2}, Last: []byte("last")}
	encoded := b.Append(nil)
	if got, ok := sortbound.Parse(encoded); !ok || fmt.Sprint(got) != fmt.Sprint(b) || string(encoded) != "\x08\x01f\x02last" {
		t.Errorf("%q became %+v", encoded, got)
	}
}
