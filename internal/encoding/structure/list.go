package structure

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

// The ID of a list's element is a fractional index: 8 bytes that count up or down from the middle of their
// range for pushes, and further digits of 4 bytes for an element that is inserted between two neighbours.
// No element is ever renumbered. The last digit is never zero, so there is always room below it.
const (
	positionBytes = 8
	digitBytes    = 4
	// digitStep is the distance to the only neighbour that has a digit at that place. Half of the gap would use up
	// a digit in 32 inserts at the same pivot, and this takes half a million.
	digitStep = 1 << 12
	// maxPositionBytes is reached only by some 3,000 inserts that each halve the same gap.
	maxPositionBytes = 1024
)

func validPosition(id []byte) bool {
	n := len(id)
	if n < positionBytes || n > maxPositionBytes || n%digitBytes != 0 {
		return false
	}
	const margin = 1 << 60 // keeps pushes from wrapping around
	whole := binary.BigEndian.Uint64(id)
	return whole > margin && whole < math.MaxUint64-margin && (n == positionBytes || binary.BigEndian.Uint32(id[n-digitBytes:]) != 0)
}

// positionBetween returns a position above a and below b.
func positionBetween(a, b []byte) []byte {
	lo, hi := binary.BigEndian.Uint64(a), binary.BigEndian.Uint64(b)
	if hi-lo > 1 {
		return binary.BigEndian.AppendUint64(nil, lo+(hi-lo)/2)
	}
	id, bounded := slices.Clone(a[:positionBytes]), lo == hi
	for {
		at := len(id)
		if lo, hi = 0, 1<<32; at < len(a) {
			lo = uint64(binary.BigEndian.Uint32(a[at:]))
		}
		if bounded {
			hi = uint64(binary.BigEndian.Uint32(b[at:]))
		}
		half := (hi - lo) / 2
		digit := lo + half
		switch {
		case at < len(a) && !bounded:
			digit = lo + min(half, digitStep)
		case at >= len(a) && bounded && half > 0:
			digit = hi - min(half, digitStep)
		}
		if id = binary.BigEndian.AppendUint32(id, uint32(digit)); half > 0 {
			return id
		}
		bounded = bounded && lo == hi
	}
}

// Push adds values to the end of a list, or one after the other to its front. With IfExists it does not create the list.
type Push struct {
	Values          [][]byte
	Front, IfExists bool
}

func (*Push) code() uint8       { return codePush }
func (*Push) kind() Kind        { return List }
func (q *Push) validate() error { return require(true, fitting(q.Values...)) }

func (q *Push) fields(c *codec) {
	c.strings(&q.Values)
	c.flags(&q.Front, &q.IfExists)
}

func (q *Push) run(e *Editor, r *Result) Refusal {
	if q.IfExists && !r.Existed {
		return Accepted
	}
	position, end, step := uint64(1<<63), e.s.Len()-1, uint64(1)
	if q.Front {
		end, step = 0, math.MaxUint64
	}
	if r.Existed {
		position = binary.BigEndian.Uint64(e.s.at(e.s.byID, end).ID)
	}
	ids := make([]byte, 0, positionBytes*len(q.Values))
	for _, value := range q.Values {
		position += step
		ids = binary.BigEndian.AppendUint64(ids, position)
		e.put(slices.Clip(ids[len(ids)-positionBytes:]), value)
	}
	return Accepted
}

// SetAt replaces the item at an index, which counts from the end if it is negative. It is refused as
// NotFound if there is no list, and as OutOfRange if there is no such item.
type SetAt struct {
	Index int64
	Value []byte
}

func (*SetAt) code() uint8       { return codeSetAt }
func (*SetAt) kind() Kind        { return List }
func (q *SetAt) validate() error { return require(true, fitting(q.Value)) }

func (q *SetAt) fields(c *codec) {
	c.int64(&q.Index)
	c.bytes(&q.Value)
}

func (q *SetAt) run(e *Editor, r *Result) Refusal {
	rank := fromEnd(q.Index, e.s.Len())
	switch {
	case !r.Existed:
		return NotFound
	case rank < 0 || rank == e.s.Len():
		return OutOfRange
	}
	e.put(e.s.at(e.s.byID, rank).ID, q.Value)
	return Accepted
}

// Insert adds a value after the first item that equals Pivot, or before it. If there is none, Changed is false.
// It is refused as TooLarge if the gap has been split too often.
type Insert struct {
	Pivot, Value []byte
	Before       bool
}

func (*Insert) code() uint8       { return codeInsert }
func (*Insert) kind() Kind        { return List }
func (q *Insert) validate() error { return require(true, fitting(q.Value)) }

func (q *Insert) fields(c *codec) {
	c.bytes(&q.Pivot)
	c.bytes(&q.Value)
	c.flags(&q.Before)
}

func (q *Insert) run(e *Editor, r *Result) Refusal {
	found := (&Find{Value: q.Pivot, Limit: 1}).ranks(&e.s, &r.Work)
	if len(found) == 0 {
		return Accepted
	}
	rank := int(found[0])
	if !q.Before {
		rank++
	}
	if rank == 0 || rank == e.s.Len() {
		return (&Push{Values: [][]byte{q.Value}, Front: rank == 0}).run(e, r)
	}
	id := positionBetween(e.s.at(e.s.byID, rank-1).ID, e.s.at(e.s.byID, rank).ID)
	if len(id) > maxPositionBytes {
		return TooLarge
	}
	e.put(id, q.Value)
	return Accepted
}

// Find returns the indexes of the items that equal Value in Numbers, searching from the front or from the end.
// It skips the first Skip matches. Unless they are 0, Limit bounds the matches and Within the items compared.
// More than 1,048,576 matches are refused as TooLarge.
type Find struct {
	Value               []byte
	Reverse             bool
	Skip, Limit, Within int
}

func (*Find) code() uint8       { return codeFind }
func (*Find) kind() Kind        { return List }
func (q *Find) validate() error { return require(min(q.Skip, q.Limit, q.Within) >= 0, true) }

func (q *Find) fields(c *codec) {
	c.bytes(&q.Value)
	c.flags(&q.Reverse)
	c.int(&q.Skip)
	c.int(&q.Limit)
	c.int(&q.Within)
}

func (q *Find) run(e *Editor, r *Result) Refusal {
	if r.Numbers = q.ranks(&e.s, &r.Work); len(r.Numbers) > maxSample {
		return TooLarge
	}
	return Accepted
}

func (q *Find) ranks(s *Structure, w *Work) (ranks []int64) {
	lo, hi := (&Span{Stop: -1, Reverse: q.Reverse, Limit: q.Within}).ranks(s)
	rank, step, skip := lo, 1, q.Skip
	if q.Reverse {
		rank, step = hi-1, -1
	}
	for _, value := range s.byID.Range(lo, hi, q.Reverse) {
		if w.scanned++; bytes.Equal(value, q.Value) {
			if skip--; skip < 0 {
				ranks = append(ranks, int64(rank))
			}
		}
		if rank += step; q.Limit > 0 && len(ranks) == q.Limit || len(ranks) > maxSample {
			break
		}
	}
	return ranks
}

// RemoveValue removes the items that equal Value: all, or the first Limit from the front or from the end.
// Count is their number. More than MaxEdits are refused as TooLarge.
type RemoveValue struct {
	Value   []byte
	Reverse bool
	Limit   int
}

func (*RemoveValue) code() uint8       { return codeRemoveValue }
func (*RemoveValue) kind() Kind        { return List }
func (q *RemoveValue) validate() error { return require(q.Limit >= 0, true) }

func (q *RemoveValue) fields(c *codec) {
	c.bytes(&q.Value)
	c.flags(&q.Reverse)
	c.int(&q.Limit)
}

func (q *RemoveValue) run(e *Editor, r *Result) Refusal {
	ranks := (&Find{Value: q.Value, Reverse: q.Reverse, Limit: q.Limit}).ranks(&e.s, &r.Work)
	if len(ranks) > MaxEdits {
		return TooLarge
	}
	slices.Sort(ranks)
	for _, rank := range slices.Backward(ranks) {
		e.cut(int(rank), int(rank)+1)
	}
	r.Count = len(ranks)
	return Accepted
}

// TrimList keeps only the items from index Start to Stop, as in a [Span].
type TrimList struct{ Start, Stop int64 }

func (*TrimList) code() uint8 { return codeTrimList }
func (*TrimList) kind() Kind  { return List }

func (q *TrimList) fields(c *codec) {
	c.int64(&q.Start)
	c.int64(&q.Stop)
}

func (q *TrimList) run(e *Editor, _ *Result) Refusal {
	lo, hi := (&Span{Start: q.Start, Stop: q.Stop}).ranks(&e.s)
	e.cut(hi, e.s.Len())
	e.cut(0, lo)
	return Accepted
}
