package replica

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

const (
	// aheadEntries and aheadBytes bound what is read from Pebble at once.
	aheadEntries = 256
	aheadBytes   = 128 << 10
	// aheadReaders is the number of sequential readers that get a read-ahead buffer: raft replaying
	// the log at startup, and followers that are far behind.
	aheadReaders = 4
)

// readAhead caches the entries that follow one read from Pebble. Raft reads entries one at a time
// and in order, and a seek for each costs ten times as much as advancing an iterator. The zero
// value is empty. It is not safe for concurrent use.
type readAhead struct {
	runs       [aheadReaders]entryRing
	next       int
	generation int // incremented whenever entries are removed from the log
}

func (a *readAhead) get(index uint64, log *raft.Log) bool {
	for i := range a.runs {
		if a.runs[i].get(index, log) {
			return true
		}
	}
	return false
}

// keep caches run. It replaces the run that it continues, or otherwise the oldest one.
func (a *readAhead) keep(run entryRing) {
	for i := range a.runs {
		if a.runs[i].last()+1 == run.first() {
			a.runs[i] = run
			return
		}
	}
	a.runs[a.next] = run
	a.next = (a.next + 1) % aheadReaders
}

// invalidate empties the cache, because the same indexes may be reused for different entries.
func (a *readAhead) invalidate() { *a = readAhead{generation: a.generation + 1} }

// scan reads the entries in [from, to], up to the read-ahead limits. It returns none if the first
// is missing. It fails if any of them is corrupt, even one that was not requested, since corruption
// fails the whole storage anyway.
func (g *GroupLog) scan(from, to uint64) (run entryRing, err error) {
	to = min(to, from+aheadEntries-1)
	iter, err := g.storage.db.NewIter(&pebble.IterOptions{LowerBound: logKey(g.group, from), UpperBound: logKey(g.group, to+1)})
	if err != nil {
		return run, g.readError(err)
	}
	for ok := iter.First(); ok && err == nil && keyIndex(iter.Key()) == from+uint64(run.count) && run.bytes < aheadBytes; ok = iter.Next() {
		var value []byte
		if value, err = iter.ValueAndErr(); err != nil {
			err = g.readError(err)
			break
		}
		var e storedEntry
		if e, err = g.decode(iter.Key(), value); err == nil {
			run.push(&e.Log)
		}
	}
	if closed := iter.Close(); closed != nil && err == nil {
		err = g.readError(closed)
	}
	return run, err
}

func (g *GroupLog) readError(err error) error {
	return fmt.Errorf("replica: read log of group %d: %w", g.group, g.storage.asCorrupt(err))
}
