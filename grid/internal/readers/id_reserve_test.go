package readers

import (
	"encoding/json"
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// A reserve gives no id twice and stays within its limits, whatever happens to its sequence, and also if it is restored
// to an earlier state in a new history.
func TestReserveGivesNoIDTwice(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		sequence := source.Sequence{Name: "s", Step: 1 + random.Int64N(3), Started: true, Left: 1 << 20}
		r, given, restores := newIDReserve(), map[int64]bool{}, seed%2 == 0
		var backup []byte
		for range 100 {
			switch random.IntN(6) {
			case 0, 1:
				r.follow(&sequence)
				r.aim(2000, &sequence)
				ids := make([]int64, r.lacks())
				for i := range ids {
					sequence.Last += sequence.Step * (1 + random.Int64N(2)) // SQL draws too
					ids[i] = sequence.Last
				}
				r.add(ids)
			case 2:
				var err error
				if backup, err = json.Marshal(r); err != nil {
					t.Fatal(err)
				}
			case 3:
				if !restores {
					sequence.Last = random.Int64N(sequence.Last + 1)
				} else if r = newIDReserve(); json.Unmarshal(backup, r) == nil {
					r.enter(r.History + "+")
				}
			default:
				for _, id := range r.take(random.IntN(300)) {
					if given[id] {
						t.Fatalf("seed %d: id %d is given twice", seed, id)
					}
					given[id] = true
				}
			}
			if r.count() > 2000 || len(r.Ranges) > maxIDRanges {
				t.Fatalf("seed %d: %d ids in %d ranges", seed, r.count(), len(r.Ranges))
			}
		}
		if len(given) == 0 {
			t.Errorf("seed %d: no id was given", seed)
		}
	}
}
