package structure

import (
	"encoding/binary"
	"math"
	"math/bits"
	"math/rand/v2"
)

// Get looks up elements of a set, sorted set or map. For each ID, Elements has the value without the ID,
// and Numbers has -1 if the element is absent. Otherwise that is its ascending rank if Ranked is set, and 0 if not.
type Get struct {
	Kind   Kind
	IDs    [][]byte
	Ranked bool // for sorted sets
}

func (*Get) code() uint8  { return codeGet }
func (q *Get) kind() Kind { return q.Kind }
func (q *Get) validate() error {
	return require(q.Kind.hashed() && (!q.Ranked || q.Kind == SortedSet), true)
}

func (q *Get) fields(c *codec) {
	enum(c, &q.Kind)
	c.strings(&q.IDs)
	c.flags(&q.Ranked)
}

func (q *Get) run(e *Editor, r *Result) Refusal {
	ids := q.IDs[min(r.skip, len(q.IDs)):]
	r.skip = 0
	for _, id := range ids {
		value, _, found := e.find(id)
		if !r.add(Element{Value: value}) {
			break
		}
		rank := 0
		if !found {
			rank = -1
		} else if q.Ranked {
			rank = e.s.byScore.Rank(e.scoreKey(id, value))
		}
		r.Numbers = append(r.Numbers, int64(rank))
	}
	return Accepted
}

// Read returns the elements of a span in Elements.
type Read struct {
	Kind Kind
	Span Span
}

func (*Read) code() uint8       { return codeRead }
func (q *Read) kind() Kind      { return q.Kind }
func (q *Read) validate() error { return q.Span.validate(q.Kind) }

func (q *Read) fields(c *codec) {
	enum(c, &q.Kind)
	q.Span.fields(c)
}

func (q *Read) run(e *Editor, r *Result) Refusal {
	lo, hi := q.Span.ranks(&e.s)
	r.addRange(&e.s, lo, hi, q.Span.Reverse)
	return Accepted
}

// Count returns the number of elements of a span in Count, in O(log n).
type Count Read

func (*Count) code() uint8       { return codeCount }
func (q *Count) kind() Kind      { return q.Kind }
func (q *Count) validate() error { return q.Span.validate(q.Kind) }
func (q *Count) fields(c *codec) { (*Read)(q).fields(c) }

func (q *Count) run(e *Editor, r *Result) Refusal {
	lo, hi := q.Span.ranks(&e.s)
	r.Count = hi - lo
	return Accepted
}

// maxSample bounds the picks of a Sample, since every page repeats those before it.
const maxSample = 1 << 20

// Sample returns up to Count random elements of a set, sorted set or map in Elements. They are distinct
// unless Repeat is set. More than 1,048,576 picks are refused as TooLarge.
type Sample struct {
	Kind   Kind
	Count  int
	Repeat bool
	Seed   uint64
}

func (*Sample) code() uint8       { return codeSample }
func (q *Sample) kind() Kind      { return q.Kind }
func (q *Sample) validate() error { return require(q.Kind.hashed() && q.Count >= 0, true) }

func (q *Sample) fields(c *codec) {
	enum(c, &q.Kind)
	c.int(&q.Count)
	c.flags(&q.Repeat)
	c.uint64(&q.Seed)
}

func (q *Sample) run(e *Editor, r *Result) Refusal {
	n := e.s.Len()
	if n == 0 || q.Count >= n && !q.Repeat {
		r.addRange(&e.s, 0, n, false)
		return Accepted
	}
	if q.Count > maxSample {
		return TooLarge
	}
	// A Fisher-Yates shuffle of the ranks, of which only the moved ones are stored. PCG's output is specified,
	// so all releases draw alike.
	source, moved := rand.NewPCG(q.Seed, 0), map[int]int{}
	for i := range q.Count {
		if q.Repeat {
			i = 0
		}
		draw, _ := bits.Mul64(source.Uint64(), uint64(n-i))
		j := i + int(draw)
		rank := j + moved[j]
		if !q.Repeat {
			moved[j] = i + moved[i] - j
		}
		if !r.add(e.s.at(e.s.byID, rank)) {
			break
		}
	}
	return Accepted
}

// Scan returns about Count elements of a set, sorted set or map in Elements, and the next cursor in
// Numbers[0]. The first cursor and the last are 0. A full scan returns every element that was there
// throughout exactly once.
type Scan struct {
	Kind   Kind
	Cursor uint64
	Count  int
}

func (*Scan) code() uint8       { return codeScan }
func (q *Scan) kind() Kind      { return q.Kind }
func (q *Scan) validate() error { return require(q.Kind.hashed() && q.Count > 0, true) }

func (q *Scan) fields(c *codec) {
	enum(c, &q.Kind)
	c.uint64(&q.Cursor)
	c.int(&q.Count)
}

func (q *Scan) run(e *Editor, r *Result) Refusal {
	t, next := e.s.byID, int64(0)
	lo := t.Len()
	if q.Cursor <= math.MaxUint32 {
		lo = t.Rank(binary.BigEndian.AppendUint32(nil, uint32(q.Cursor)))
	}
	count, last := 0, uint32(0)
	for key, value := range t.Range(lo, t.Len(), false) {
		hash := binary.BigEndian.Uint32(key)
		if count >= q.Count && hash != last {
			next = int64(hash)
			break
		}
		if count, last = count+1, hash; !r.add(Element{key[hashBytes:], value}) {
			return Accepted // the last page has the cursor
		}
	}
	r.Numbers = []int64{next}
	return Accepted
}

// Dump returns the elements of a structure as they are stored, in Elements: all of them, or Limit from the
// one with index Offset on. [Load] takes them, and the entry's value, to make a copy.
type Dump struct {
	Kind          Kind
	Offset, Limit int
}

func (*Dump) code() uint8       { return codeDump }
func (q *Dump) kind() Kind      { return q.Kind }
func (q *Dump) validate() error { return require(q.Offset >= 0 && q.Limit >= 0, true) }

func (q *Dump) fields(c *codec) {
	enum(c, &q.Kind)
	c.int(&q.Offset)
	c.int(&q.Limit)
}

func (q *Dump) run(e *Editor, r *Result) Refusal {
	hi := e.s.byID.Len()
	lo := min(q.Offset, hi)
	if q.Limit > 0 {
		hi = lo + min(q.Limit, hi-lo)
	}
	lo, r.skip = lo+r.skip, 0
	for x := range e.s.walk(e.s.byID, lo, hi, false) {
		if !r.add(x) {
			break
		}
	}
	return Accepted
}
