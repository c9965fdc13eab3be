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
	// aheadReaders is for how many readers that is kept: raft, which applies the log after a
	// start, and followers that are far behind.
	aheadReaders = 4
)

// readAhead holds entries that were read from Pebble together with one that was asked for:
// raft asks for entries one by one and in order, and a search for each costs ten times as
// much as to read on. Its zero value is empty. Not safe for concurrent use.
type readAhead struct {
	runs       [aheadReaders]entryRing
	next       int
	generation int // how often entries of the log were removed
}

func (a *readAhead) get(index uint64, log *raft.Log) bool {
	for i := range a.runs {
		if a.runs[i].get(index, log) {
			return true
		}
	}
	return false
}

// keep holds a run in place of the one that its reader has come to the end of, or of the
// oldest.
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

// invalidate forgets everything: other entries may come under the same indexes.
func (a *readAhead) invalidate() { *a = readAhead{generation: a.generation + 1} }

// scan reads the entries from one index to another, as many as are read at once. It returns
// none if the first is missing, and fails if any of them does not verify: such a storage has
// ended, whoever comes upon it first.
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
