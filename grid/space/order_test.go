package space

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

func TestPlacesOfIndependentWrites(t *testing.T) {
	// An operation is + or - for a write or a removal, a key, and the number that its client has given it.
	// A change is its key and its place.
	for ops, want := range map[string]string{
		"+a0 +b0 +a0":             "a{0 1 0} b{1 2 0} apart",
		"+a1 +b2 +c0":             "a{0 1 0} b{0 2 0} c{2 3 0}",
		"+a1 +b2 +c1 +d2":         "a{0 1 0} b{0 2 0} c{2 3 0} d{2 4 0}",
		"+a0 +b0 -a0 +c0":         "a{0 3 0} b{0 2 0} c{3 4 0}",
		"+b0 -a0 +a0":             "b{0 1 0} a{1 3 2}",
		"+a1 +b2 +c1 +b2 +d0 +c0": "a{0 1 0} b{0 2 0} c{0 3 0} d{0 5 0}",
	} {
		p := New(0, History{1})
		for _, c := range []Command{
			LevelCommand(NewestLevel), DefineCommand(&Definition{ID: 1, Name: "rows"}),
			{Ops: []Op{{Code: OpWrite, Space: 1, Key: []byte("a"), Value: []byte("old")}}},
		} {
			p.Apply(1, &c)
		}
		c := Command{Independent: true, Isolated: true, Commit: order.Stamp{Term: 1, Count: 1}}
		for op := range strings.FieldsSeq(ops) {
			o := Op{Code: OpTake, Space: 1, Key: []byte(op[1:2]), Place: order.Place{Write: uint32(op[2] - '0')}}
			if op[0] == '+' {
				o.Code, o.Value = OpWrite, []byte("new")
			}
			c.Ops = append(c.Ops, o)
		}
		from := p.Changelog().Last()
		p.Apply(2, &c)
		changes, err := p.Changelog().Read(nil, from, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for i := range changes {
			mark, _ := order.MarkOf(changes[i].Extra)
			at := mark.Place
			if got = append(got, fmt.Sprintf("%s{%d %d %d}", changes[i].Key, at.Txn, at.Write, at.Deleted)); at.Detailed() {
				t.Errorf("%s: the place %+v has details that no operation gave", ops, at)
			}
		}
		if changes[0].Apart {
			got = append(got, "apart")
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", ops, got, want)
		}
	}
}
