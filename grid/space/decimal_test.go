package space_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

var priceField = space.Field{Path: "price", Type: predicate.Decimal, Precision: 6, Scale: 2}

// priceList is a partition that is driven as a sender without decimals drives it.
type priceList struct {
	*testing.T
	p   *space.Partition
	def space.Definition
}

func newPriceList(t *testing.T, level space.Level) *priceList {
	l := &priceList{T: t, p: space.New(0, space.History{1}), def: space.Definition{
		ID: 1, Name: "prices", Shape: space.ShapeFields, ScanLimit: 2, Indexes: []space.Index{{Name: "price", Fields: []string{"price"}, Ordered: true}},
	}}
	l.apply(space.LevelCommand(level))
	l.apply(space.DefineCommand(&l.def))
	return l
}

func (l *priceList) apply(c space.Command) space.Reply {
	l.Helper()
	reply, err := space.DecodeReply(l.p.ApplyBytes(1, c.Append(nil)))
	if err != nil {
		l.Fatal(err)
	}
	return reply
}

func (l *priceList) declare() space.Code {
	l.def.Fields = []space.Field{priceField}
	return l.apply(space.DefineCommand(&l.def)).Code
}

func (l *priceList) json(text string) []byte {
	l.Helper()
	v, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		l.Fatal(err)
	}
	return v
}

func (l *priceList) where(text string) []byte {
	l.Helper()
	p, err := predicate.Parse(text)
	if err != nil {
		l.Fatal(err)
	}
	return p.Append(nil)
}

func (l *priceList) do(o space.Op) space.Code {
	o.Space, o.Kind = 1, space.KindFields
	return l.apply(space.Command{Ops: []space.Op{o}}).Results[0].Code
}

func (l *priceList) write(key, price string) space.Code {
	return l.do(space.Op{Code: space.OpWrite, Key: []byte(key), Value: l.json(`{"price":` + price + `}`)})
}

func (l *priceList) change(key string, code space.MutationCode, arg string) space.Code {
	return l.do(space.Op{Code: space.OpChange, Key: []byte(key), Mutations: []space.Mutation{{Code: code, Field: "price", Arg: l.json(arg)}}})
}

func (l *priceList) want(what string, got, want space.Code, key, price string) {
	l.Helper()
	if e, _ := l.p.Get(1, []byte(key)); got != want || !bytes.Equal(e.Value, l.json(`{"price":`+price+`}`)) {
		l.Errorf("%s: %v and %q, want %v and %s", what, got, e.Value, want, price)
	}
}

func (l *priceList) keys(template, condition []byte) (keys string) {
	l.Helper()
	found, _, code := l.p.Match(nil, 1, template, condition, 0, 100, 1<<20, false)
	if code != space.OK {
		l.Errorf("a search: %v", code)
	}
	for _, e := range found {
		keys += string(e.Key)
	}
	return keys
}

// A partition converts, refuses and computes exactly for senders that know no decimals.
func TestPartitionConvertsDecimals(t *testing.T) {
	l := newPriceList(t, space.LevelDecimal)
	l.declare()
	l.want("a float", l.write("a", "0.1"), space.OK, "a", `"0.10"`)
	l.want("a sum made in floats", l.write("a", `"0.30000000000000004"`), space.CodeInvalid, "a", `"0.10"`)
	l.want("adding a float", l.change("a", space.MutAddFloat, "0.2"), space.OK, "a", `"0.30"`)
	l.want("adding too many places", l.change("a", space.MutAddFloat, "0.001"), space.CodeInvalid, "a", `"0.30"`)
	l.want("an overflow", l.change("a", space.MutAdd, "10000"), space.CodeRange, "a", `"0.30"`)
	l.want("highest", l.change("a", space.MutHighest, "10"), space.OK, "a", `"10.00"`)
	l.want("highest of less", l.change("a", space.MutHighest, `"9"`), space.OK, "a", `"10.00"`)
	l.want("lowest", l.change("a", space.MutLowest, `"9"`), space.OK, "a", `"9.00"`)
	l.want("a push", l.change("a", space.MutPush, "1"), space.CodeInvalid, "a", `"9.00"`)
	l.want("a condition", l.do(space.Op{Code: space.OpRenew, Key: []byte("a"), Predicate: l.where("price < 10")}), space.OK, "a", `"9.00"`)
	l.want("NaN", l.change("a", space.MutSet, `"NaN"`), space.OK, "a", `"NaN"`)
	l.want("adding to NaN", l.change("a", space.MutAdd, "1"), space.CodeWrongKind, "a", `"NaN"`)

	take := space.Op{Code: space.OpTakeMatch, Space: 1, Predicate: l.where("price < 10"), Wait: time.Minute}
	waiting := l.apply(space.Command{Session: 1, Sequence: 1, History: space.History{1}, Deadline: space.Time(1).Add(time.Minute), Ops: []space.Op{take}})
	if l.write("b", "5"); waiting.Code != space.CodeWaiting || l.keys(nil, nil) != "a" {
		t.Errorf("a take that waits (%v) has left %s", waiting.Code, l.keys(nil, nil))
	}
}

// A declaration changes no entry. Filters read the earlier forms, during and after the rebuild of an index,
// without meeting the scan limit.
func TestDeclaringADecimalKeepsQueriesWorking(t *testing.T) {
	l := newPriceList(t, space.LevelDecimal)
	for i := range 2000 {
		l.write(fmt.Sprint(i), `"100.00"`)
	}
	for key, price := range map[string]string{"a": "4.5", "b": `"4.500"`, "c": `"n/a"`} {
		l.write(key, price)
	}
	l.want("declaring", l.declare(), space.OK, "a", "4.5")
	if !l.p.Building() {
		t.Fatal("the index is not rebuilt")
	}
	for building := true; building; l.write("d", "77") {
		building = l.p.Building()
		if byRange, byTemplate := l.keys(nil, l.where("price < 50")), l.keys(l.json(`{"price":"4.50"}`), nil); len(byRange) != 2 || byTemplate != byRange {
			t.Fatalf("while building is %v, a range finds %q and a template %q", building, byRange, byTemplate)
		}
	}
	for decimal, want := range map[bool]string{false: "d", true: "1999"} {
		r, err := space.NewRanking(space.Sort{By: "price", Descending: true, Decimal: decimal, Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		code := l.p.Rank(r, 1, nil, l.where("price > 50"), false)
		if page, _ := r.Page(); code != space.OK || string(page[0].Key) != want {
			t.Errorf("with Decimal %v the highest is %v, %v; want %s", decimal, page, code, want)
		}
	}
}

// Below their level, a partition decides about decimals as the release before them does.
func TestDecimalsNeedTheirLevel(t *testing.T) {
	l := newPriceList(t, space.LevelDecimal-1)
	l.write("a", `"0.10"`)
	l.want("declaring", l.declare(), space.CodeInvalid, "a", `"0.10"`)
	l.want("an addition", l.change("a", space.MutAddDecimal, `"0.20"`), space.CodeInvalid, "a", `"0.10"`)
	l.want("a condition", l.do(space.Op{Code: space.OpTake, Key: []byte("a"), Predicate: l.where("decimal(price) < 1")}), space.CodeInvalid, "a", `"0.10"`)
}

// An earlier release reads a definition with decimals as one that restricts nothing more: a decimal is of the
// type any if other fields are listed, and is absent otherwise.
func TestEncodingOfDecimalFields(t *testing.T) {
	seats := space.Field{Path: "seats", Type: predicate.Int}
	for _, c := range []struct {
		fields, earlier []space.Field
		numbered        string
	}{
		{[]space.Field{priceField}, nil, "0a" + "2808" + "057072696365" + "0602"},
		{[]space.Field{seats, priceField}, []space.Field{seats, {Path: "price"}}, "05" + "2803" + "01" + "0602"},
	} {
		def := space.Definition{Name: "prices", Fields: c.fields}
		encoded := space.AppendDefinition(nil, &def)
		if back, err := space.DecodeDefinition(encoded); err != nil || !reflect.DeepEqual(back, def) {
			t.Errorf("%v reads back as %v, %v", def, back, err)
		}
		want := space.AppendDefinition(nil, &space.Definition{Name: "prices", Fields: c.earlier})
		want[2+len(def.Name)] |= 1 << 6 // numbered fields follow
		if got := hex.EncodeToString(encoded); got != hex.EncodeToString(want)+c.numbered {
			t.Errorf("%v is encoded as %s", c.fields, got)
		}
	}
	for _, f := range []space.Field{
		{Path: "id", Type: predicate.Decimal}, {Path: "p", Type: predicate.Decimal, Precision: 39}, {Path: "p", Type: predicate.Decimal, Scale: 1},
		{Path: "p", Type: predicate.Int, Precision: 3}, {Path: `"p"`, Type: predicate.Decimal},
	} {
		if (&space.Definition{Name: "prices", Key: "id", Fields: []space.Field{f}}).Validate() == nil {
			t.Errorf("%+v is accepted", f)
		}
	}
}
