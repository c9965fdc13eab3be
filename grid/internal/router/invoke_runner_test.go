package router

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The more spare members there are, the fewer runs go to the members with data. That holds for any range of slots.
func TestRunsGoWhereTimeIsLeft(t *testing.T) {
	g := &control.Group{Replicas: []control.Replica{
		{Member: "follower", Role: control.Voter}, {Member: "leader", Role: control.Voter},
		{Member: "learner", Role: control.Learner}, {Member: "other", Role: control.Voter},
	}}
	for _, c := range []struct {
		spares, groups          int
		leader, follower, spare int // percent
	}{
		{0, 1, 28, 36, 0},
		{1, 1, 19, 26, 29},
		{3, 1, 8, 15, 21},
		{6, 1, 0, 7, 14},
		{2, 2, 19, 26, 14},
		{60, 1, 0, 0, 2},
	} {
		var spares []control.MemberID
		for i := range c.spares {
			spares = append(spares, control.MemberID(fmt.Sprint("spare", i)))
		}
		const slots = space.Slots / 4
		runs := map[control.MemberID]int{}
		for slot := range slots {
			runs[runnerOf(slot, g, "leader", spares, c.groups)]++
		}
		for member, want := range map[control.MemberID]int{"leader": c.leader, "follower": c.follower, "other": c.follower, "spare0": c.spare, "learner": 0} {
			if got := 100 * float64(runs[member]) / slots; got < float64(want-1) || got > float64(want+1) || want == 0 && got > 0 {
				t.Errorf("%d spare members, %d groups: %s runs %.1f%% of the calls, want %d", c.spares, c.groups, member, got, want)
			}
		}
	}
}
