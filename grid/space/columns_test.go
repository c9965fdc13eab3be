package space_test

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// newTableSpace returns a loaded space of reader 7 with these columns.
func newTableSpace(t *testing.T, level space.Level, columns ...columnrule.Column) *priceList {
	t.Helper()
	l := newPriceList(t, level)
	state := space.Definition{ID: 2, Name: "state", Shape: space.ShapeAny, Source: space.Source{ReadOnly: true}}
	l.def.Source = space.Source{Reader: "shop", Number: 7, State: state.ID}
	if columns != nil {
		private.Space.SetColumnRules(&l.def.Source, columnrule.NewTable(1, columns))
	}
	l.apply(space.DefineCommand(&state))
	l.apply(space.DefineCommand(&l.def))
	l.send(space.Op{Code: space.OpPutRow, Space: state.ID, Kind: space.KindFields, Key: []byte("{0}7"), Value: l.json(`{"loaded":[1]}`)})
	return l
}

// send applies an operation as it is, and returns the code of the reply.
func (l *priceList) send(o space.Op) space.Code {
	l.Helper()
	return l.apply(space.Command{Ops: []space.Op{o}}).Code
}

func (l *priceList) wantValue(key, want string) space.Entry {
	l.Helper()
	e, _ := l.p.Get(1, []byte(key))
	if got, _ := msgp.AppendJSON(nil, e.Value); string(got) != want {
		l.Errorf("entry %s is %s, want %s", key, got, want)
	}
	return e
}

// A transaction's own mutations give the same values and errors as those of a partition.
func TestMutationsFollowColumns(t *testing.T) {
	columns := []columnrule.Column{
		{Field: "credits", Rules: columnrule.Computed, Default: msgp.AppendInt(nil, 100)},
		{Field: "ticket", Rules: columnrule.Computed | columnrule.Drawn},
	}
	one := msgp.AppendInt(nil, 1)
	for _, c := range []struct {
		before string // empty for a new entry
		m      space.Mutation
		want   string
		code   space.Code
	}{
		{"", space.Mutation{Code: space.MutAdd, Field: "credits", Arg: one}, `{"credits":101}`, space.OK},
		{"", space.Mutation{Code: space.MutSet, Field: "ticket", Arg: one}, `{"ticket":1,"credits":100}`, space.OK},
		{"", space.Mutation{Code: space.MutAdd, Field: "ticket", Arg: one}, "", space.CodeInvalid},
		{`{"credits":5}`, space.Mutation{Code: space.MutUnset, Field: "credits"}, `{"credits":5}`, space.OK},
		{`{"credits":5}`, space.Mutation{Code: space.MutHighest, Field: "ticket", Arg: one}, "", space.CodeLoading},
		{`{"credits":5,"ticket":null}`, space.Mutation{Code: space.MutAdd, Field: "ticket", Arg: one}, `{"ticket":1,"credits":5}`, space.OK},
	} {
		l, ms := newTableSpace(t, space.LevelTables, columns...), []space.Mutation{c.m}
		var before []byte
		if c.before != "" {
			before = l.json(c.before)
			l.send(l.row("k", c.before))
		}
		reply := l.apply(space.Command{Ops: []space.Op{{Code: space.OpChange, Space: 1, Kind: space.KindFields, Key: []byte("k"), Flags: space.FlagCreate, Mutations: ms}}})
		value, err := private.Space.Mutate(&l.def, []byte("k"), space.KindFields, before, ms)
		if !errors.Is(err, c.code.Err()) || fmt.Sprint(err) != fmt.Sprint(reply.Err()) {
			t.Errorf("%+v: %v, and in the partition %v", c, err, reply.Err())
		}
		if c.code == space.OK && !reflect.DeepEqual(l.wantValue("k", c.want).Value, value) {
			t.Errorf("%+v: %x", c, value)
		}
	}
}

// A patch sets the fields that still have their values, is not written behind, and spares a later entry of its key.
func TestPatches(t *testing.T) {
	l := newTableSpace(t, space.LevelTables)
	l.send(l.row("k", `{"a":1,"b":1,"c":1}`))
	e := l.wantValue("k", `{"a":1,"b":1,"c":1}`)
	one, two := l.json("1"), l.json("2")
	patch := private.Space.PatchOp(&l.def, &e, []columnrule.Patch{{Field: "a", Old: one, New: two}, {Field: "b", Old: one, New: two}, {Field: "c", Old: one}, {Field: "d", New: two}})
	l.send(l.row("k", `{"a":1,"b":5,"c":1}`))
	reply := l.apply(space.Command{Ops: []space.Op{patch}})
	l.wantValue("k", `{"a":2,"b":5,"d":2}`)
	changes, err := l.p.Changelog().Read(nil, reply.Seq-1, 1<<20)
	if err != nil || reply.Results[0].Count != 1 || l.def.Source.WritesBack(&changes[0]) {
		t.Errorf("%+v, %+v, %v", reply, changes, err)
	}
	l.send(space.Op{Code: space.OpTake, Space: 1, Key: []byte("k")})
	l.send(patch)
	l.wantValue("k", "")
	l.send(l.row("k", `{"a":1}`))
	l.send(patch)
	l.wantValue("k", `{"a":1}`)
}

// Columns survive the codec of definitions. Below their level, a partition takes neither them nor a patch.
func TestColumnsNeedTheirLevel(t *testing.T) {
	columns := []columnrule.Column{{Field: "a", Rules: columnrule.Computed, Default: []byte{1}}, {Field: "b", Rules: columnrule.Renamed, NewName: "c"}}
	l := newTableSpace(t, space.LevelTables, columns...)
	def, err := space.DecodeDefinition(space.AppendDefinition(nil, &l.def))
	if err != nil || private.Space.ColumnRules(&def.Source).Version() != 1 || !reflect.DeepEqual(private.Space.ColumnRules(&def.Source).List(), columns) {
		t.Errorf("%+v, %v", private.Space.ColumnRules(&def.Source).List(), err)
	}
	if code := l.send(private.Space.CheckColumnsOp(&def, []byte("k"))); code != space.OK {
		t.Errorf("the check of the same columns: %v", code)
	}
	if private.Space.SetColumnRules(&def.Source, columnrule.NewTable(2, columns)); l.send(private.Space.CheckColumnsOp(&def, []byte("k"))) == space.OK {
		t.Error("the check of other columns has passed")
	}

	earlier := newTableSpace(t, space.LevelTables-1)
	earlier.send(earlier.row("k", `{"a":1}`))
	e := earlier.wantValue("k", `{"a":1}`)
	if earlier.apply(space.DefineCommand(&def)).Code == space.OK || earlier.send(private.Space.PatchOp(&def, &e, []columnrule.Patch{{Field: "d", New: []byte{1}}})) == space.OK {
		t.Error("an earlier level has taken columns or a patch")
	}
}
