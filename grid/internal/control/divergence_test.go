package control

import (
	"bytes"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Diverged partitions are recorded from their level on, survive a snapshot, and are not
// sent to programs of earlier levels.
func TestDivergedPartitionsAreRecorded(t *testing.T) {
	c := formedControl(t, 3)
	ok(t, c, &RaiseLevel{space.LevelParties, c.State().Version})
	if r := do(t, c, &SetDiverged{1, true}); r.Code != CodeLevel {
		t.Errorf("below its level the command is answered %v", r.Code)
	}
	ok(t, c, &RaiseLevel{space.LevelAtomic, c.State().Version})
	if r := do(t, c, &SetDiverged{MaxPartitions - 1, true}); r.Code != CodeInvalid {
		t.Errorf("a partition that does not exist is answered %v", r.Code)
	}
	for _, set := range []SetDiverged{{3, true}, {1, true}, {2, true}, {1, true}, {2, false}, {0, false}} {
		ok(t, c, &set)
	}
	if got := Diverged(c.State()); !slices.Equal(got, []space.PartitionID{1, 3}) {
		t.Errorf("diverged: %v", got)
	}
	var w bytes.Buffer
	if err := c.Snapshot(&w); err != nil {
		t.Fatal(err)
	}
	again := NewControl()
	if err := again.Restore(&w); err != nil || !slices.Equal(Diverged(again.State()), Diverged(c.State())) {
		t.Errorf("after a snapshot: %v, %v", Diverged(again.State()), err)
	}
	if got := Diverged(AtLevel(c.State(), space.LevelParties)); got != nil {
		t.Errorf("an earlier program is sent %v", got)
	}
}
