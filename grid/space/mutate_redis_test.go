package space_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/hyperloglog"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Below LevelEviction a partition refuses HyperLogLogs, long doubles and the new requests on structures as invalid, as
// earlier releases do.
func TestAdditionsForRedisNeedTheirLevel(t *testing.T) {
	change := func(m space.Mutation) space.Op {
		return space.Op{Code: space.OpChange, Flags: space.FlagCreate, Mutations: []space.Mutation{m}}
	}
	request := func(r structure.Request) space.Op {
		return space.Op{Code: space.OpStructure, Value: structure.Encode(nil, r)}
	}
	rising := structure.Span{By: structure.ByRisingMember}
	remove := request(&structure.RemoveRange{Kind: structure.SortedSet, Span: rising})
	for name, op := range map[string]space.Op{
		"HyperLogLog": change(space.Mutation{Code: space.MutHyperLogLog, Arg: hyperloglog.Updates([][]byte{{1}})}),
		"long double": change(space.Mutation{Code: space.MutAddFloat, Arg: msgp.AppendString(nil, "0.1")}),
		"read":        request(&structure.Read{Kind: structure.SortedSet, Span: rising}),
		"removal":     remove,
		"sequence":    request(&structure.Sequence{Kind: structure.SortedSet, Requests: [][]byte{remove.Value}}),
		"drain":       request(&structure.DrainConsumer{}),
	} {
		for _, level := range []space.Level{space.LevelEviction - 1, space.LevelEviction} {
			p := space.New(0, space.History{1})
			apply(t, p, 1, space.LevelCommand(level))
			apply(t, p, 1, space.DefineCommand(&space.Definition{ID: 1, Name: "s"}))
			op.Space, op.Key = 1, []byte("k")
			code := apply(t, p, 2, space.Command{Independent: true, Ops: []space.Op{op}}).Results[0].Code
			if (code == space.CodeInvalid) != (level < space.LevelEviction) {
				t.Errorf("%s at level %d: %v", name, level, code)
			}
		}
	}
}
