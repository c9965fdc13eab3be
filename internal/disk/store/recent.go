package store

import "github.com/spacegrid/spacegrid/grid/space"

// recentMax bounds the records of spaces that are kept in memory; beyond it all are
// forgotten and read again.
const recentMax = 16 << 10

// recent keeps the marks and the records of spaces that transactions have written or
// read lately: each section of a batch begins with both. It is what the last
// transaction left, and belongs to whoever may run one.
type recent struct {
	marks  map[space.PartitionID]Mark
	spaces map[spaceAt]*recentSpace
}

// recentSpace is the record of a space. Most transactions change only its number of entries, so it has the encoded
// definition too.
type recentSpace struct {
	Space
	definition []byte
}

func newRecentSpace(s Space) *recentSpace {
	return &recentSpace{s, space.AppendDefinition(nil, &s.Definition)}
}

// spaceAt is where the record of a space is.
type spaceAt struct {
	partition  space.PartitionID
	generation uint8
	id         space.ID
}

func newRecent() recent {
	return recent{marks: map[space.PartitionID]Mark{}, spaces: map[spaceAt]*recentSpace{}}
}

func (r *recent) keepSpace(at spaceAt, s *recentSpace) {
	if len(r.spaces) >= recentMax {
		clear(r.spaces)
	}
	r.spaces[at] = s
}

// committed takes over what a transaction has written.
func (r *recent) committed(tx *Tx) {
	if tx.dropped {
		// That is rare, and may concern any of them.
		*r = newRecent()
		return
	}
	for _, w := range tx.marks {
		r.marks[w.partition] = w.mark
	}
	for _, w := range tx.spaces {
		w.space.Entries = w.entries
		r.keepSpace(w.at, w.space)
	}
}

// wroteMark and wroteSpace are what a transaction will have written when it commits.
type (
	wroteMark struct {
		partition space.PartitionID
		mark      Mark
	}
	wroteSpace struct {
		at      spaceAt
		space   *recentSpace
		entries uint64
	}
)
