package resp

import "sync/atomic"

// keyspace_hits and keyspace_misses. Each key of a staged command that only reads counts once, when its reply looks at
// it. A connection counts in plain integers, and adds them to the port's once for each pipeline.

// lookupCounts is how many keys were found, and how many were absent.
type lookupCounts struct{ hits, misses int64 }

func (n *lookupCounts) add(more lookupCounts) {
	n.hits, n.misses = n.hits+more.hits, n.misses+more.misses
}

// lookupCounter counts the lookups of one connection.
type lookupCounter struct {
	lookupCounts

	// next and end delimit the operations of the current reply that are still to be counted.
	next, end int
}

// note counts the operation at an index of the batch, unless it is none of those, or has been counted.
func (l *lookupCounter) note(at int, found bool) {
	if at < l.next || at >= l.end {
		return
	}
	if l.next = at + 1; found {
		l.hits++
	} else {
		l.misses++
	}
}

// lookupTotals are the counts of a port since its start, or the last CONFIG RESETSTAT.
type lookupTotals struct{ hits, misses atomic.Int64 }

// take moves a connection's counts to the totals.
func (t *lookupTotals) take(n *lookupCounts) {
	if n.hits > 0 {
		t.hits.Add(n.hits)
	}
	if n.misses > 0 {
		t.misses.Add(n.misses)
	}
	*n = lookupCounts{}
}
