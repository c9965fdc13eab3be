package control

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A foreign key can refer to the key of a routed space from level 25 on, with the routing field first.
func TestAReferenceToARoutedKeyNeedsItsLevel(t *testing.T) {
	for level, want := range map[space.Level]Code{space.LevelColumns: CodeInvalid, space.LevelIndexChecks: OK} {
		form := &Form{Cluster: ClusterID{1}, Partitions: 1, Durability: Memory, Members: []Member{{ID: "m", Incarnation: 1, Peer: "m:1"}}}
		state, err := FirstState([]Command{form}, level)
		if err != nil {
			t.Fatal(err)
		}
		state, _ = state.after(&CreateSpace{Definition: space.Definition{Name: "seats", Shape: space.ShapeFields, Key: "id", Routing: "venue"}})
		key := space.Constraint{Name: "k", Kind: space.ForeignKey, Fields: []string{"v", "seat"}, Parent: "seats"}
		state, reply := state.after(&CreateSpace{Definition: space.Definition{Name: "tickets", Shape: space.ShapeFields, Constraints: []space.Constraint{key}}})
		if reply.Code != want {
			t.Fatalf("level %d: %+v", level, reply)
		}
		if want != OK {
			continue
		}
		if seats, _ := state.Space("seats"); seats.Constraints[0].Fields[0] != "venue" {
			t.Errorf("the parent has %+v", seats.Constraints)
		}
	}
}
