package structure

import (
	"bytes"
	"slices"
	"sort"
)

// By says how a span selects elements.
type By uint8

// The ways to select.
const (
	ByRank   By = iota // Start and Stop. The rank of a set's or map's elements follows their hashes
	ByScore            // Min and Max hold a Score; for sorted sets
	ByMember           // Min and Max hold members; for sorted sets whose scores are all equal
	ByID               // Min and Max hold the ID of an element; for lists and for the entries of streams
	// ByRisingMember is ByMember for sorted sets whose members rise with their scores, or whose scores are all equal.
	ByRisingMember
)

// BoundType says whether the value of a bound is part of a span.
type BoundType uint8

// The types of bounds.
const (
	Unbounded BoundType = iota
	Inclusive
	Exclusive
)

// Bound is one end of a span.
type Bound struct {
	Type  BoundType
	Value []byte
}

// Span selects consecutive elements, in the order of their kind.
type Span struct {
	By By
	// Start and Stop are inclusive ranks. Negative ones count from the end, where -1 is the last.
	Start, Stop int64
	Min, Max    Bound
	// Reverse selects in descending order. Ranks then count from the end too.
	Reverse bool
	// Offset skips elements of the span, and Limit, unless it is 0, bounds the rest.
	Offset, Limit int
}

// Everything returns the span of all elements.
func Everything() Span { return Span{Stop: -1} }

func (p *Span) fields(c *codec) {
	if enum(c, &p.By); p.By == ByRank {
		c.int64(&p.Start)
		c.int64(&p.Stop)
	} else {
		for _, b := range []*Bound{&p.Min, &p.Max} {
			enum(c, &b.Type)
			c.bytes(&b.Value)
		}
	}
	c.flags(&p.Reverse)
	c.int(&p.Offset)
	c.int(&p.Limit)
}

func (p *Span) validate(kind Kind) error {
	ok := p.By == ByRank || p.By == ByID && !kind.hashed() || (p.By == ByMember || p.By == ByRisingMember) && kind == SortedSet
	if p.By == ByScore && kind == SortedSet {
		isScore := func(b Bound) bool { return b.Type == Unbounded || kind.accepts(Element{Value: b.Value}) }
		ok = isScore(p.Min) && isScore(p.Max)
	}
	return require(ok && p.Offset >= 0 && p.Limit >= 0 && p.Min.Type <= Exclusive && p.Max.Type <= Exclusive, true)
}

// ranks returns the ascending ranks of the span, from lo up to but excluding hi.
func (p *Span) ranks(s *Structure) (lo, hi int) {
	n := s.Len()
	if lo, hi = 0, n; n == 0 {
		return 0, 0
	}
	if p.By == ByRank {
		lo, hi = min(fromEnd(p.Start, n), n), min(fromEnd(p.Stop, n), n-1)+1
		if lo = max(lo, 0); p.Reverse {
			lo, hi = n-hi, n-lo
		}
	}
	if p.By != ByRank && p.Min.Type != Unbounded {
		lo = p.rankOf(s, p.Min.Value, p.Min.Type == Exclusive)
	}
	if p.By != ByRank && p.Max.Type != Unbounded {
		hi = min(p.rankOf(s, p.Max.Value, p.Max.Type == Inclusive), n)
	}
	if hi-lo <= p.Offset {
		return 0, 0
	}
	count := hi - lo - p.Offset
	if p.Limit > 0 {
		count = min(count, p.Limit)
	}
	if p.Reverse {
		return hi - p.Offset - count, hi - p.Offset
	}
	return lo + p.Offset, lo + p.Offset + count
}

// fromEnd resolves a rank that may count from the end of n elements. The result is between -1 and n.
func fromEnd(rank int64, n int) int {
	if rank < 0 {
		rank += int64(n)
	}
	return int(max(-1, min(rank, int64(n))))
}

// rankOf returns the number of elements below a bound's value, and with inclusive those at it too.
func (p *Span) rankOf(s *Structure, value []byte, inclusive bool) int {
	key := value
	if p.By == ByMember || p.By == ByRisingMember {
		lowest := s.at(s.byScore, 0).Value
		if p.By == ByRisingMember && !bytes.Equal(lowest, s.at(s.byScore, s.Len()-1).Value) {
			return s.searchMember(value, inclusive)
		}
		key = slices.Concat(lowest, value)
	}
	switch {
	case inclusive && p.By == ByScore:
		key = prefixEnd(key)
	case inclusive:
		key = successor(key)
	}
	return s.ordered().Rank(key)
}

// searchMember is rankOf for members of several scores. It is a binary search over the ranks.
func (s *Structure) searchMember(member []byte, inclusive bool) int {
	return sort.Search(s.Len(), func(rank int) bool {
		order := bytes.Compare(s.at(s.byScore, rank).ID, member)
		return order > 0 || order == 0 && !inclusive
	})
}

// prefixEnd returns the lowest key above all that start with a prefix, which must have a byte below 0xff.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}
