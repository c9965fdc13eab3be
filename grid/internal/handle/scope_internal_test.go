package handle

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A space that was dropped before it reached every partition leaves the cursor once those
// partitions have its successor.
func TestASpaceThatNeverReachedAPartitionLeavesTheCursor(t *testing.T) {
	old, other, successor := space.Definition{ID: 2, Name: "w"}, space.Definition{ID: 1, Name: "x"}, space.Definition{ID: 3, Name: "w"}
	scope := newScope()
	scope.named = true
	scope.addAll([]space.Definition{old, other})
	w := &Watcher{scope: scope, positions: make([]watchPosition, 2)}
	w.req.From = make([]rpc.FollowFrom, 2)
	deliver := func(p space.PartitionID, changes ...space.Change) []space.ID {
		w.changes(t.Context(), rpc.FollowItem{Partition: p, Changes: changes}, func(Event) bool { return true })
		return scope.ids()
	}
	defined := space.Change{Op: space.Defined, Space: successor.ID, Value: space.DefineCommand(&successor).Ops[0].Value}
	if got := deliver(0, space.Change{Op: space.Dropped, Space: old.ID}, defined); !slices.Equal(got, []space.ID{1, 2, 3}) {
		t.Errorf("while a partition may still report the drop, the cursor covers %v", got)
	}
	if got := deliver(1, defined); !slices.Equal(got, []space.ID{1, 3}) {
		t.Errorf("the cursor covers %v, want the two spaces that exist", got)
	}
}
