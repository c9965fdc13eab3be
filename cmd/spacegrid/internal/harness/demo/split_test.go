//go:build proof

package demo

import (
	"testing"
	"time"
)

// The predictions of the split demo follow the formula and the merge rules.
func TestPredictions(t *testing.T) {
	second := make([]noteWrite, 200)
	if got := byFormula([][]noteWrite{second, second, second}, 0.01, time.Second); got != 12 {
		t.Errorf("3·2·200²·0.01/200 is %d, want 12", got)
	}
	at := func(key int, second int64) noteWrite { return noteWrite{key, time.Unix(second, 0)} }
	majority := []noteWrite{at(1, 5), at(1, 2), at(2, 1)}
	minority := []noteWrite{at(1, 1), at(3, 2), at(1, 3), at(1, 6), at(1, 7)}
	if got := acrossTheCut(majority, minority); got != 3 {
		t.Errorf("two outdated writes and a winner make %d collisions, want 3", got)
	}
}
