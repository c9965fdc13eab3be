package space_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

var columnLimits = []space.Limit{
	{Field: "name", Rules: space.LimitNotNull | space.LimitRequired | space.LimitText, Max: 5},
	{Field: "code", Rules: space.LimitText | space.LimitPadded, Max: 2},
	{Field: "n", Rules: space.LimitNotNull | space.LimitRange, Min: -32768, Max: 32767},
	{Field: "big", Rules: space.LimitRange, Min: -1 << 63, Max: 1<<63 - 1},
	{Field: "real", Rules: space.LimitFloat32},
}

// limit defines the space with limits, and returns the answer.
func (l *priceList) limit(list ...space.Limit) space.Code {
	l.Helper()
	limits, err := space.NewLimits(list)
	if err != nil {
		l.Fatal(err)
	}
	l.def.Source.Limits = limits
	return l.apply(space.DefineCommand(&l.def)).Code
}

func (l *priceList) row(key, value string) space.Op {
	return space.Op{Code: space.OpWrite, Space: 1, Kind: space.KindFields, Key: []byte(key), Value: l.json(value)}
}

func (l *priceList) wantRefusal(err error, parts ...string) {
	l.Helper()
	for _, part := range append(parts, "nothing was written") {
		if !errors.Is(err, space.ErrInvalid) || !strings.Contains(err.Error(), part) {
			l.Errorf("the error is not ErrInvalid with %q: %v", part, err)
		}
	}
}

// A write is refused exactly if a column cannot hold it, with the key, the field and the limit.
func TestLimitsOfWrites(t *testing.T) {
	l := newPriceList(t, space.LevelOrdered)
	l.limit(columnLimits...)
	for value, want := range map[string]string{
		`{"name":"äöüßé","code":"ab  ","n":32767,"big":9223372036854775807,"real":3.4028235e38}`: "",
		`{"name":"","code":null,"n":"-32768","big":[1,[null]],"real":"NaN"}`:                     "",
		`{"name":"abcdef"}`:                         "name would have 6 characters, and its column holds at most 5",
		`{"name":123456}`:                           "name would have 6 characters",
		`{"name":"a\u0000"}`:                        "name has a NUL",
		`{"name":null}`:                             "name is null",
		`{"n":1}`:                                   "name is missing",
		`{"name":"a","code":["ab","abc"]}`:          "code would have 3 characters",
		`{"name":"a","n":null}`:                     "n is null",
		`{"name":"a","n":32768}`:                    "n would be outside the range of its column, -32768 to 32767",
		`{"name":"a","n":"-32769"}`:                 "n would be outside",
		`{"name":"a","n":1e30}`:                     "n would be outside",
		`{"name":"a","big":9223372036854775808}`:    "big would be outside",
		`{"name":"a","big":"-9223372036854775809"}`: "big would be outside",
		`{"name":"a","real":3.5e38}`:                "real would be outside",
		`{"name":"a","real":1e-50}`:                 "real would be outside",
	} {
		op := l.row("k", value)
		reply := l.apply(space.Command{Ops: []space.Op{op}})
		direct := make([]space.Result, 1)
		l.p.Direct(1, []space.Op{op}, direct)
		for _, err := range []error{reply.Err(), direct[0].Err(), l.def.CheckLimits(op.Key, op.Kind, op.Value)} {
			if want != "" {
				l.wantRefusal(err, `entry "k": field `+want)
			} else if err != nil {
				t.Errorf("%s: %v", value, err)
			}
		}
	}
}

// Limits hold for what mutations and transactions would leave, and follow a new definition.
func TestLimitsOfMutations(t *testing.T) {
	l := newPriceList(t, space.LevelOrdered)
	l.limit(columnLimits...)
	l.apply(space.Command{Ops: []space.Op{l.row("k", `{"name":"a","n":32767}`)}})
	add := []space.Mutation{{Code: space.MutAdd, Field: "n", Arg: l.json("1")}}
	change := space.Op{Code: space.OpChange, Space: 1, Key: []byte("k"), Mutations: add}
	prepare := prepareOps(1, l.row("k", `{"name":"a","n":32768}`))
	prepare.History = l.p.History()
	for _, c := range []space.Command{
		{Ops: []space.Op{l.row("other", `{"name":"b"}`), change}},
		{Ops: []space.Op{{Code: space.OpChangeMatch, Space: 1, Limit: 9, Mutations: add}}},
		prepare,
	} {
		before := l.p.Changelog().Last()
		reply := l.apply(c)
		if l.wantRefusal(reply.Err(), `entry "k": field n`, "32767"); l.p.Changelog().Last() != before {
			t.Errorf("%v has changed something", c.Ops)
		}
	}
	claimed := l.apply(space.Command{Ops: []space.Op{{Code: space.OpClaim, Space: 1, Key: []byte("k")}}})
	nack := space.Op{Code: space.OpNack, Space: 1, Key: []byte("k"), Token: claimed.Results[0].Entries[0].Token, Mutations: add}
	reply := l.apply(space.Command{Ops: []space.Op{nack}})
	l.wantRefusal(reply.Err(), `entry "k": field n`)

	l.limit(space.Limit{Field: "n", Rules: space.LimitRange, Max: 1 << 31})
	if reply := l.apply(space.Command{Ops: []space.Op{nack}}); reply.Err() != nil {
		t.Errorf("after the column was widened: %v", reply.Err())
	}
}

// Limits are part of the encoded definition, have a maximum size, and need their level.
func TestLimitsInDefinitions(t *testing.T) {
	l := newPriceList(t, space.LevelOrdered-1)
	if code := l.limit(columnLimits...); code != space.CodeInvalid {
		t.Errorf("below their level: %v", code)
	}
	l.def.Source.Reader, l.def.Source.Number = "shop", 7
	back, err := space.DecodeDefinition(space.AppendDefinition(nil, &l.def))
	if err != nil || back.Source != l.def.Source || !reflect.DeepEqual(back.Source.Limits.List(), columnLimits) {
		t.Errorf("read back as %+v, %v", back.Source, err)
	}
	if _, err := space.NewLimits([]space.Limit{{Field: strings.Repeat("n", space.MaxLimitsBytes), Rules: space.LimitNotNull}}); err == nil {
		t.Error("limits beyond MaxLimitsBytes are accepted")
	}
}
