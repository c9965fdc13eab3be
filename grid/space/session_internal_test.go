package space

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// A client that always has calls under way keeps its answers in the same memory, and has little of it
// left when the calls have become few.
func TestAWindowSlidesInItsRoom(t *testing.T) {
	table, next := newSessions(), uint64(1)
	slide := func(underWay uint64) {
		for range 5000 {
			c := Command{Session: 1, Sequence: next, Acked: max(next, underWay) - underWay + 1, Deadline: Time(next)}
			table.dropAcked(&c)
			s, a := table.place(&c, next)
			if a.deadline != 0 || len(s.window) > 1 && s.window[0].deadline != Time(s.base) {
				t.Fatalf("command %d gets the place of %d, and that of %d has %d", next, a.deadline, s.base, s.window[0].deadline)
			}
			a.deadline, next = c.Deadline, next+1
		}
	}
	if n := memorytest.Allocations(0, 3, func() { slide(1000) }); n != 0 {
		t.Errorf("%v allocations for 5000 answers", n)
	}
	if slide(3); len(table.of(1).room) > 32 {
		t.Errorf("room for %d answers is kept for three", len(table.of(1).room))
	}
}
