package rpc

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// GroupSearch is a transaction's search of all partitions, for a replica that may have an index over all of them.
type GroupSearch struct {
	Space               space.ID
	Template, Predicate []byte // as in Match
	Partitions          int    // of the grid
	// Hidden says that no claimed or delayed entry may match either, and Sorted that the caller ranks the matches.
	Hidden, Sorted bool
}

// GroupMatches is the answer to a GroupSearch.
type GroupMatches struct {
	Entries []space.Entry
	Index   int // the position of the index in the space's definition, which the count check names
}

// groupMode is the encoded form of Match.Whole, which also says whether the Match is a GroupSearch.
type groupMode uint8

const (
	modeWhole       groupMode = 1
	modeGroup       groupMode = 2 // from space.LevelIndexChecks on
	modeGroupHidden groupMode = 3
)

// TryGroupIndex lets the leader answer a Match for all partitions as a GroupSearch, if it can. Such an answer has no
// Seqs, and is valid only with its count check. It needs space.LevelIndexChecks.
func TryGroupIndex(q *Match, hidden bool) {
	if q.group = modeGroup; hidden {
		q.group = modeGroupHidden
	}
}

// GroupSearchOf returns the search that TryGroupIndex has asked for, if any.
func GroupSearchOf(q *Match) (GroupSearch, bool) {
	s := GroupSearch{Space: q.Space, Template: q.Template, Predicate: q.Predicate, Partitions: len(q.Partitions), Hidden: q.group == modeGroupHidden}
	return s, q.group != 0 && q.Sort == nil && q.From == 0
}

// MatchedInGroup returns the answer to a Match that a GroupSearch has found.
func MatchedInGroup(q *GroupSearch, m GroupMatches) Matched {
	return Matched{Entries: m.Entries, Done: q.Partitions, index: m.Index + 1}
}

// GroupMatchesOf is the inverse of MatchedInGroup. It returns false for any other answer.
func GroupMatchesOf(m *Matched) (GroupMatches, bool) {
	return GroupMatches{Entries: m.Entries, Index: m.index - 1}, m.index > 0
}

func appendGroupMode(dst []byte, q *Match) []byte {
	if q.group != 0 {
		return append(dst, byte(q.group))
	}
	return wire.AppendBool(dst, q.Whole)
}

func parseGroupMode(p *wire.Parser, q *Match) {
	mode := groupMode(p.Byte())
	q.Whole = mode >= modeWhole
	switch {
	case mode > modeGroupHidden:
		p.Fail(errors.New("a search of an unknown kind"))
	case mode >= modeGroup:
		q.group = mode
	}
}
