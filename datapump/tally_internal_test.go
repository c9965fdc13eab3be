package datapump

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A tally counts only own changes, stays within its runs, and shrinks as the sink catches up.
func TestTallyCountsOwnChanges(t *testing.T) {
	const steps, each = 4 * tallyRuns, 10
	var x tally
	owns, start := func(c *space.Change) bool { return c.Space == 1 }, time.Unix(1000, 0)
	x.add([]space.Change{{Seq: 1, Space: 2}}, owns)
	x.complete = start
	for range steps {
		changes := make([]space.Change, each)
		for i := range changes {
			changes[i] = space.Change{Seq: x.through + 1 + space.Seq(i), Space: space.ID(1 + i%2)}
		}
		x.add(changes, owns)
	}
	if len(x.runs) > tallyRuns {
		t.Errorf("%d runs", len(x.runs))
	}
	for watermark, want := range map[space.Seq]uint64{0: steps * each / 2, 1 + steps*each/2: steps * each / 4, x.through - 1: 0} {
		s := PartitionStatus{State: Following, Watermark: watermark, BacklogChanges: uint64(x.through - watermark), Lag: time.Hour}
		x.narrow(&s, start.Add(time.Minute))
		if s.BacklogChanges+1 < want || s.BacklogChanges > want || s.Lag != time.Duration(min(want, 1))*time.Minute {
			t.Errorf("above %d: %d changes and a lag of %v, want %d", watermark, s.BacklogChanges, s.Lag, want)
		}
	}
}
