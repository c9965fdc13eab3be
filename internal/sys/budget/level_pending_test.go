package budget

import "testing"

// Pending writes stop new ones early enough to be committed, and never make a member critical.
func TestPendingWritesReserveMemory(t *testing.T) {
	for _, x := range []struct {
		needed, pending int64
		want            Level
	}{{600, 0, Normal}, {600, 50, High}, {600, 100, Full}, {600, 500, Full}, {900, 0, Critical}} {
		if got := MemoryLevelWithPending(1000, x.needed, x.pending, Normal); got != x.want {
			t.Errorf("%+v: level %d", x, got)
		}
	}
}
