package space_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A correction commutes with the additions of clients since its entry was read. It is void when it is repeated, after the
// entry has been replaced, and below its level.
func TestCorrectionAddsOnce(t *testing.T) {
	l := newTableSpace(t, private.Space.LevelCounters())
	correction := func(l *priceList, was string) space.Op {
		e := l.wantValue("k", `{"n":`+was+`}`)
		difference, _ := counter.Difference(l.json(was), l.json("100"))
		return private.Space.CorrectionOp(&l.def, &e, []counter.Correction{{Field: "n", Old: l.json(was), New: l.json("100"), Difference: difference}}, nil)
	}
	l.send(l.row("k", `{"n":1}`))
	op := correction(l, "1")
	l.send(space.Op{Code: space.OpChange, Space: 1, Kind: space.KindFields, Key: []byte("k"), Mutations: []space.Mutation{{Code: space.MutAdd, Field: "n", Arg: l.json("2")}}})
	if first, again := l.send(op), l.send(op); first != space.OK || again == space.OK {
		t.Errorf("the correction: %v; its repeat: %v", first, again)
	}

	op = correction(l, "102")
	l.send(space.Op{Code: space.OpTake, Space: 1, Key: []byte("k")})
	l.send(space.Op{Code: space.OpWrite, Space: 1, Kind: space.KindFields, Key: []byte("k"), Value: l.json(`{"n":5}`)})
	l.send(op)
	l.wantValue("k", `{"n":5}`)

	earlier := newTableSpace(t, private.Space.LevelCounters()-1)
	earlier.send(earlier.row("k", `{"n":1}`))
	earlier.send(correction(earlier, "1"))
	earlier.wantValue("k", `{"n":1}`)
}

// Counters survive the codec of definitions, and a partition refuses them below their level.
func TestCountersNeedTheirLevel(t *testing.T) {
	l := newTableSpace(t, private.Space.LevelCounters()-1)
	set, err := counter.NewSet([]string{"n"}, []string{"n <= max"})
	if err != nil {
		t.Fatal(err)
	}
	private.Space.SetCounters(&l.def.Source, set)
	def, err := space.DecodeDefinition(space.AppendDefinition(nil, &l.def))
	if err != nil || private.Space.Counters(&def.Source) != set || def.Level() != private.Space.LevelCounters() {
		t.Errorf("%+v, %v", def, err)
	}
	if l.apply(space.DefineCommand(&def)).Code == space.OK {
		t.Error("an earlier level has taken counters")
	}
}
