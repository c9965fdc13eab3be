package txqueue

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// MaxMemberKeys limits the keys of a transaction that shares a batch with others.
const MaxMemberKeys = 1024

// Transaction is what a queue needs of a run: the entries that it has used, numbered in the order of first access.
type Transaction interface {
	Len() int
	Use(i int) Use
	// Elements returns an immutable copy of the structure that the run has written to entry i, or nil.
	Elements(i int) *Elements
	// Alone reports whether the run cannot share a commit: it has more than MaxMemberKeys keys, or operations that
	// MergedCommit does not take.
	Alone() bool
}

// Use is what a run has done with an entry.
type Use struct {
	Key     Key
	Version space.Seq     // as read
	Entry   typed.Entry   // including the run's own writes
	Lease   time.Duration // requested by the write

	Looked      bool // it was read
	Speculative bool // it was read from an uncommitted write
	Acks        bool // the run acknowledges a claim on it
	Written     bool // it was written or removed
	Dropped     bool // the write was taken back: Entry is not the stored one
	Present     bool // it exists after the run's own writes
	KeepsLease  bool // the write keeps the stored entry's lease
}

// findUse returns what a run has done with the entry under a key.
func findUse(t Transaction, k Key) (x Use, used bool) {
	for i := range t.Len() {
		if x := t.Use(i); x.Key == k {
			return x, true
		}
	}
	return Use{}, false
}
