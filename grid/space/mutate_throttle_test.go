package space_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A throttle is refused below its level, as older members refuse it. It overwrites no other entry,
// and its state survives a snapshot.
func TestThrottleNeedsItsLevelAndItsOwnEntry(t *testing.T) {
	p := newPartition(t)
	throttle := func(key string, cost, window int64) space.Result {
		arg := msgp.AppendInt(msgp.AppendInt(msgp.AppendArrayHeader(nil, 2), cost), window)
		op := space.Op{Code: space.OpChange, Flags: space.FlagCreate, Space: 1, Key: []byte(key), Mutations: []space.Mutation{{Code: space.MutThrottle, Arg: arg}}}
		return apply(t, p, 1, command(op)).Results[0]
	}
	apply(t, p, 0, space.LevelCommand(space.LevelStructures-1))
	if r := throttle("k", 5, 9); r.Code != space.CodeInvalid {
		t.Errorf("below the level: %v", r.Code)
	}
	apply(t, p, 0, space.LevelCommand(space.LevelStructures))
	apply(t, p, 0, command(put("other", "v")))
	if r := throttle("other", 5, 9); r.Code != space.CodeWrongKind {
		t.Errorf("on another entry: %v", r.Code)
	}
	if r := throttle("k", -5, 9); r.Code != space.CodeInvalid {
		t.Errorf("a negative cost: %v", r.Code)
	}
	for _, admitted := range []int{1, 0} {
		if r := throttle("k", 5, 9); r.Code != space.OK || r.Count != admitted {
			t.Errorf("%+v, want the count %d", r, admitted)
		}
		p = restored(t, p)
	}
}
