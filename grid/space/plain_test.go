package space_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A write over an entry whose lease has ended makes a new one, also where more have ended than one
// command removes.
func TestAWriteOverAnEndedEntryIsNoUpdate(t *testing.T) {
	const entries = 1000
	p := newPartition(t)
	for i := range entries {
		o := put(strconv.Itoa(i), "old")
		o.Lease = time.Second
		apply(t, p, 0, command(o))
	}
	r := apply(t, p, space.Time(time.Minute), command(put(strconv.Itoa(entries-1), "new")))
	last, err := p.Changelog().Read(nil, r.Seq-2, 1<<20)
	if err != nil || len(last) != 2 || last[0].Cause != space.Expired || last[1].Op != space.Written || last[1].Order <= entries {
		t.Errorf("the last changes are %+v, %v", last, err)
	}
}
