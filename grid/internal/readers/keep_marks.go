package readers

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// keepRounds is how many rounds of removal a table has within its KeepFor. So an entry stays for up to two such parts longer.
const keepRounds = 8

// keepMarks tells the age of entries, which have no time of their own. It samples the sink's watermarks: an entry whose
// version is at most that of a mark was written, and stored, before the mark's time. It is pure, and is stored as JSON.
type keepMarks struct {
	// Histories has that of each partition, in which the marks count.
	Histories []string   `json:"histories"`
	Marks     []keepMark `json:"marks"` // the oldest first
}

type keepMark struct {
	At   time.Time   `json:"at"`
	Seqs []space.Seq `json:"seqs"` // by partition
}

// enter voids the marks of the partitions that have another history now, where versions may repeat.
func (k *keepMarks) enter(histories []space.History) {
	if len(k.Histories) != len(histories) {
		*k = keepMarks{Histories: make([]string, len(histories))}
	}
	for p, h := range histories {
		for i := 0; k.Histories[p] != h.String() && i < len(k.Marks); i++ {
			k.Marks[i].Seqs[p] = 0
		}
		k.Histories[p] = h.String()
	}
}

// add records watermarks, unless the last mark is too recent or has them. It reports whether it has.
func (k *keepMarks) add(watermarks map[space.PartitionID]space.Position, now time.Time, keepFor time.Duration) bool {
	mark := keepMark{At: now, Seqs: make([]space.Seq, len(k.Histories))}
	for p, history := range k.Histories {
		if at := watermarks[space.PartitionID(p)]; at.History.String() == history {
			mark.Seqs[p] = at.Seq
		}
	}
	if n := len(k.Marks); n > 0 && (now.Sub(k.Marks[n-1].At) < keepFor/keepRounds || slices.Equal(k.Marks[n-1].Seqs, mark.Seqs)) {
		return false
	}
	k.Marks = append(k.Marks, mark)
	return true
}

// due returns for each partition the last version that is older than keepFor, or nil. It forgets the marks before that one.
func (k *keepMarks) due(now time.Time, keepFor time.Duration) []space.Seq {
	old := func(i int) bool { return i < len(k.Marks) && now.Sub(k.Marks[i].At) >= keepFor }
	for old(1) {
		k.Marks = k.Marks[1:]
	}
	if !old(0) {
		return nil
	}
	return k.Marks[0].Seqs
}
