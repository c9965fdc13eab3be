package structure

import (
	"bytes"
	"math"
)

// Put adds or replaces elements of a set, sorted set or map. Count is the number of elements added, and
// Numbers[0] the number of those that got another value.
type Put struct {
	Kind                Kind
	Elements            []Element
	IfAbsent, IfPresent bool
	// In a sorted set, IfGreater and IfLess keep a score unless the new one is greater, or less. Add adds the
	// score of the only element to the stored one. It returns the sum in Elements, unless a condition fails, and is
	// refused as OutOfRange if that is not a number.
	IfGreater, IfLess, Add bool
}

func (*Put) code() uint8  { return codePut }
func (q *Put) kind() Kind { return q.Kind }

func (q *Put) validate() error {
	if !q.Kind.hashed() || (q.IfGreater || q.IfLess || q.Add) && q.Kind != SortedSet || q.Add && len(q.Elements) != 1 {
		return ErrMalformed
	}
	return validateElements(q.Kind, q.Elements)
}

func (q *Put) fields(c *codec) {
	enum(c, &q.Kind)
	c.elements(&q.Elements)
	c.flags(&q.IfAbsent, &q.IfPresent, &q.IfGreater, &q.IfLess, &q.Add)
}

func (q *Put) run(e *Editor, r *Result) Refusal {
	replaced := int64(0)
	for _, x := range q.Elements {
		old, _, found := e.find(x.ID)
		if found && q.IfAbsent || !found && q.IfPresent {
			continue
		}
		if found && q.Add {
			sum := ScoreOf(old) + ScoreOf(x.Value)
			if math.IsNaN(sum) {
				return OutOfRange
			}
			x.Value = Score(sum)
		}
		switch order := bytes.Compare(x.Value, old); {
		case !found:
			e.replace(x.ID, nil, x.Value)
			r.Count++
		case q.IfGreater && order <= 0, q.IfLess && order >= 0:
			continue
		case order != 0:
			e.replace(x.ID, old, x.Value)
			replaced++
		}
		if q.Add {
			r.add(Element{Value: x.Value})
		}
	}
	r.Numbers = []int64{replaced}
	return Accepted
}

// Remove removes elements of a set, sorted set or map. Count is the number of those that were there.
type Remove struct {
	Kind Kind
	IDs  [][]byte
}

func (*Remove) code() uint8       { return codeRemove }
func (q *Remove) kind() Kind      { return q.Kind }
func (q *Remove) validate() error { return require(q.Kind.hashed(), len(q.IDs) <= MaxEdits) }

func (q *Remove) fields(c *codec) {
	enum(c, &q.Kind)
	c.strings(&q.IDs)
}

func (q *Remove) run(e *Editor, r *Result) Refusal {
	for _, id := range q.IDs {
		if e.remove(id) {
			r.Count++
		}
	}
	return Accepted
}

// Pop removes the elements of a span from a list or sorted set, and returns them in Elements. It stops at
// MaxEdits and at PageBytes, and then sets More.
type Pop Read

func (*Pop) code() uint8       { return codePop }
func (q *Pop) kind() Kind      { return q.Kind }
func (q *Pop) fields(c *codec) { (*Read)(q).fields(c) }
func (q *Pop) validate() error { return validateRemoval(q.Kind, &q.Span) }

func validateRemoval(kind Kind, span *Span) error {
	if kind != List && kind != SortedSet {
		return ErrMalformed
	}
	return span.validate(kind)
}

func (q *Pop) run(e *Editor, r *Result) Refusal {
	lo, hi := q.Span.ranks(&e.s)
	first := func(n int) (int, int) {
		if q.Span.Reverse {
			return hi - n, hi
		}
		return lo, lo + n
	}
	from, to := first(min(hi-lo, MaxEdits))
	popped := r.addRange(&e.s, from, to, q.Span.Reverse)
	e.removeRanks(first(popped))
	r.More = popped < hi-lo
	return Accepted
}

// removeRanks removes a range of a list or sorted set.
func (e *Editor) removeRanks(lo, hi int) {
	if e.s.kind == List {
		e.cut(lo, hi)
		return
	}
	for x := range e.s.walk(e.s.byScore, lo, hi, false) {
		_, rank, _ := e.find(x.ID)
		e.s.byID.Cut(rank, rank+1)
		e.Edits = append(e.Edits, Edit{ElementRemoved, Element{ID: x.ID}})
	}
	e.s.byScore.Cut(lo, hi)
}

// RemoveRange removes the elements of a span from a list or sorted set. Count is their number. More than
// MaxEdits of a sorted set are refused as TooLarge. With Partial it removes the lowest MaxEdits instead, and sets More.
type RemoveRange struct {
	Kind    Kind
	Span    Span
	Partial bool
}

func (*RemoveRange) code() uint8       { return codeRemoveRange }
func (q *RemoveRange) kind() Kind      { return q.Kind }
func (q *RemoveRange) validate() error { return validateRemoval(q.Kind, &q.Span) }

func (q *RemoveRange) fields(c *codec) {
	enum(c, &q.Kind)
	q.Span.fields(c)
	c.flags(&q.Partial)
}

func (q *RemoveRange) run(e *Editor, r *Result) Refusal {
	lo, hi := q.Span.ranks(&e.s)
	if q.Kind == SortedSet && hi-lo > MaxEdits {
		if !q.Partial {
			return TooLarge
		}
		hi, r.More = lo+MaxEdits, true
	}
	e.removeRanks(lo, hi)
	r.Count = hi - lo
	return Accepted
}

// PopRandom removes up to Count random members of a set, and returns them in Elements. It stops at MaxEdits
// and at PageBytes, and then sets More.
type PopRandom struct {
	Count int
	Seed  uint64
}

func (*PopRandom) code() uint8       { return codePopRandom }
func (*PopRandom) kind() Kind        { return Set }
func (q *PopRandom) validate() error { return require(q.Count >= 0, true) }

func (q *PopRandom) fields(c *codec) {
	c.int(&q.Count)
	c.uint64(&q.Seed)
}

func (q *PopRandom) run(e *Editor, r *Result) Refusal {
	wanted := min(q.Count, e.s.Len())
	refusal := (&Sample{Kind: Set, Count: min(wanted, MaxEdits), Seed: q.Seed}).run(e, r)
	for _, x := range r.Elements {
		e.remove(x.ID)
	}
	r.More = len(r.Elements) < wanted
	return refusal
}

// Load adds elements as [Dump] has returned them, so a copy can be made in several requests. For a stream,
// Root is the value of the original's entry.
type Load struct {
	Kind     Kind
	Elements []Element
	Root     []byte
}

func (*Load) code() uint8  { return codeLoad }
func (q *Load) kind() Kind { return q.Kind }

func (q *Load) validate() error {
	if _, ok := ParseRoot(q.Kind, q.Root); q.Kind == Stream && !ok {
		return ErrMalformed
	}
	return validateElements(q.Kind, q.Elements)
}

func (q *Load) fields(c *codec) {
	enum(c, &q.Kind)
	c.elements(&q.Elements)
	c.bytes(&q.Root)
}

func (q *Load) run(e *Editor, _ *Result) Refusal {
	for _, x := range q.Elements {
		e.put(x.ID, x.Value)
	}
	if q.Kind == Stream {
		root, _ := ParseRoot(Stream, q.Root)
		state := e.editStream()
		state.Len = e.s.byID.Rank([]byte{tagGroup})
		state.Added, state.MaxDeleted = max(state.Added, root.Added, state.Len), later(state.MaxDeleted, root.MaxDeleted)
		if state.Last = later(state.Last, root.Last); state.Len > 0 {
			state.Last = later(state.Last, e.s.entryID(state.Len-1))
		}
	}
	return Accepted
}
