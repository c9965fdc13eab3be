//go:build proof

package pumpfaults

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// In a journal it shows what is applied twice, though the rows are right, and what is
// applied out of order; a history that begins anew begins its numbers anew.
func TestJudgeJournal(t *testing.T) {
	change := func(history byte, p space.PartitionID, key string, seq space.Seq) store.Journaled {
		return store.Journaled{Partition: p, Change: space.Position{History: space.History{history}, Seq: seq}, Op: space.Written, Space: 1, Key: []byte(key)}
	}
	for name, c := range map[string]struct {
		applied []store.Journaled
		want    faults
	}{
		"in order":            {[]store.Journaled{change(1, 1, "a", 1), change(1, 1, "b", 2), change(1, 1, "a", 5)}, faults{}},
		"other partitions":    {[]store.Journaled{change(1, 1, "a", 5), change(1, 2, "a", 5), change(1, 3, "a", 1)}, faults{}},
		"another history":     {[]store.Journaled{change(1, 1, "a", 5), change(2, 1, "a", 5), change(2, 1, "a", 6)}, faults{}},
		"the last one again":  {[]store.Journaled{change(1, 1, "a", 1), change(1, 1, "a", 1)}, faults{twice: 1}},
		"a whole batch again": {[]store.Journaled{change(1, 1, "a", 1), change(1, 1, "a", 2), change(1, 1, "a", 1), change(1, 1, "a", 2)}, faults{twice: 2}},
		"an earlier one late": {[]store.Journaled{change(1, 1, "a", 2), change(1, 1, "a", 1)}, faults{disorder: 1}},
		"keys do not wait":    {[]store.Journaled{change(1, 1, "a", 2), change(1, 1, "b", 1)}, faults{}},
	} {
		j := newJournal()
		for i := range c.applied {
			j.add(&c.applied[i])
		}
		if j.faults != c.want || j.entries != len(c.applied) {
			t.Errorf("%s: %+v in %d entries, want %+v", name, j.faults, j.entries, c.want)
		}
	}
}
