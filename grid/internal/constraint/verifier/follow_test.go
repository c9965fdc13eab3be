package verifier

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The entries of a snapshot and the reader's changes of unique values are verified, and the writes of clients are not.
func TestOnlyRowsAreVerified(t *testing.T) {
	p := space.New(0, space.History{1})
	state := space.Definition{ID: 2, Name: "state", Shape: space.ShapeAny, Source: space.Source{ReadOnly: true}}
	def := space.Definition{ID: 1, Name: "t", Shape: space.ShapeFields, Source: space.Source{Reader: "r", Number: 7, State: state.ID}}
	for _, c := range []space.Command{space.LevelCommand(space.LevelTables), space.DefineCommand(&state), space.DefineCommand(&def)} {
		p.Apply(1, &c)
	}
	do := func(op space.Op, key, fields string) (value []byte) {
		value, err := msgp.FromJSON(nil, []byte(fields))
		if err != nil {
			t.Fatal(err)
		}
		op.Kind, op.Key, op.Value = space.KindFields, []byte(key), value
		if reply, err := space.DecodeReply(p.Apply(1, &space.Command{Ops: []space.Op{op}})); err != nil || reply.Err() != nil {
			t.Fatal(err, reply.Err())
		}
		return value
	}
	do(space.Op{Code: space.OpPutRow, Space: state.ID}, "{0}7", `{"loaded": [1]}`)
	start := p.Changelog().Last()
	write, row := space.Op{Code: space.OpWrite, Space: def.ID}, space.Op{Code: space.OpPutRow, Space: def.ID, Target: 7}
	value := do(write, "written", `{"s": "a"}`)
	do(row, "written", `{"s": "a", "n": 1}`)
	do(write, "updated", `{"s": "b"}`)
	do(row, "updated", `{"s": "c"}`)
	do(row, "inserted", `{"s": "d"}`)
	changes, err := p.Changelog().Read(nil, start, 1<<20)
	if err != nil {
		t.Fatal(err)
	}

	def.Constraints = []space.Constraint{{Name: "u", Kind: space.Unique, Fields: []string{"s"}}}
	var keys []string
	for _, e := range unreserved(&def, &rpc.FollowItem{Entries: []space.Entry{{Key: []byte("stored"), Value: value}}, Changes: changes}) {
		keys = append(keys, string(e.Key))
	}
	if want := []string{"stored", "updated", "inserted"}; !slices.Equal(keys, want) {
		t.Errorf("%q are verified, want %q", keys, want)
	}
}
