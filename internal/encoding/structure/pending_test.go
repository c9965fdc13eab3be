package structure

import (
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// groupWithPending returns a stream whose group has n pending entries of the consumer "many", and then one of "last".
func groupWithPending(n int) *Editor {
	e := &Editor{}
	e.Do(&SetGroup{Group: []byte("g"), MakeStream: true})
	for i := range n + 1 {
		owner := []byte("many")
		if i == n {
			owner = []byte("last")
		}
		d := delivery{e: e, group: []byte("g"), consumer: owner}
		d.assign(&PendingInfo{Group: d.group, ID: StreamID{Ms: uint64(i + 1)}}, false)
		d.finish()
	}
	return e
}

// A consumer's history is found without parsing the entries of others, and is charged as in earlier releases: by the
// entries of the group up to the limit.
func TestHistoryOfOneConsumer(t *testing.T) {
	const n = 5000
	e := groupWithPending(n)
	for consumer, want := range map[string]struct{ found, scanned int }{"many": {10, 10}, "last": {1, n + 1}, "man": {0, n + 1}} {
		var r Result
		read := &ReadGroup{Group: []byte("g"), Consumer: []byte(consumer), Limit: 10, History: true}
		allocations := memorytest.Allocations(n/10, 1, func() { r, _ = e.Do(read) })
		if len(r.Elements) != want.found || r.Work.scanned != want.scanned*parseCost || allocations > n/10 {
			t.Errorf("%s: %d entries, %+v, %v allocations", consumer, len(r.Elements), r.Work, allocations)
		}
	}
}

// BenchmarkHistory reads the history of a consumer with no pending entry, and with one behind 50,000 of another.
func BenchmarkHistory(b *testing.B) {
	e := groupWithPending(50_000)
	for own, consumer := range []string{"none", "last"} {
		b.Run("own="+strconv.Itoa(own), func(b *testing.B) {
			for read := (&ReadGroup{Group: []byte("g"), Consumer: []byte(consumer), Limit: 10, History: true}); b.Loop(); {
				e.Edits = e.Edits[:0]
				e.Do(read)
			}
		})
	}
}
