package space_test

import (
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Recheck accepts no reads that have changed and all that nothing has happened to, also when
// the entries are in the archive, under claims, leases and transactions.
func TestRecheckAgreesWithReadingAgain(t *testing.T) {
	pair := newArchivePair(t, rand.New(rand.NewPCG(1, 1)))
	check := func(key []byte) space.Op {
		e, _ := pair.twin.Get(archivedSpace, key)
		return space.Op{Code: space.OpCheck, Space: archivedSpace, Key: key, Match: e.Version}
	}
	archived := map[bool]int{} // read sets with an archived entry, by whether they were accepted
	for range 400 {
		since, checks := pair.p.Changelog().Last(), []space.Op{check(pair.key()), check(pair.key())}
		for range pair.r.IntN(8) {
			pair.step()
		}
		_, code := pair.p.Recheck(since, checks)
		changed, locked := false, false
		for _, o := range checks {
			changed = changed || check(o.Key).Match != o.Match
			locked = locked || pair.twin.AboutToChange(archivedSpace, o.Key)
		}
		if code == space.OK && (changed || locked) || code != space.OK && !locked && since == pair.p.Changelog().Last() {
			t.Fatalf("%v for reads that have changed: %v, are locked: %v", code, changed, locked)
		}
		if pair.p.Archived(archivedSpace, checks[0].Key) {
			archived[code == space.OK]++
		}
	}
	if archived[true] == 0 || archived[false] == 0 {
		t.Errorf("read sets with an archived entry: %v", archived)
	}
	pair.compare()
}
