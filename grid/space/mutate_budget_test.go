package space_test

import (
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/bitfield"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// Changes of bits in one value share a copy. Those of many values exhaust the budget of their command, which
// aborts an isolated one as a whole.
func TestBudgetOfBits(t *testing.T) {
	for keys, want := range map[int]space.Code{2: space.OK, 200: space.CodeAborted} {
		c := space.Command{Independent: true, Isolated: true}
		for i := range 200 {
			bit := bitfield.Op{Action: bitfield.Set, Bits: 1, Offset: 8_000_000, Value: 1}
			c.Ops = append(c.Ops, space.Op{
				Code: space.OpChange, Space: 1, Key: []byte(strconv.Itoa(i % keys)), Flags: space.FlagCreate,
				Mutations: []space.Mutation{{Code: space.MutBits, Arg: bit.Append(nil)}},
			})
		}
		const most = 32 << 20
		var r space.Reply
		used := memorytest.Least(most, func() uint64 {
			p := space.New(0, space.History{1})
			apply(t, p, 1, space.LevelCommand(space.NewestLevel))
			apply(t, p, 1, space.DefineCommand(&space.Definition{ID: 1, Name: "bits"}))
			return memorytest.Sample(func() { r = apply(t, p, 2, c) })
		})
		if r.Code != want || want == space.OK && (r.Results[199].Code != space.OK || used > most) {
			t.Errorf("%d keys: %v, the last change %v, with %d bytes; want %v", keys, r.Code, r.Results[199].Code, used, want)
		}
	}
}
