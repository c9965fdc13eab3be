package structure

import (
	"bytes"
	"math"
)

// Requests that name a group are refused as NotFound if there is no stream, and as Unmet if there is no such group.

// SetGroup creates a group, or with Update moves one. Unless AtEnd is set, the group has read up to Last.
// Creating is refused as Exists if there is such a group. With MakeStream it creates the stream too.
type SetGroup struct {
	Group                     []byte
	Last                      StreamID
	Read                      int // see GroupInfo
	AtEnd, Update, MakeStream bool
}

func (*SetGroup) code() uint8       { return codeSetGroup }
func (*SetGroup) kind() Kind        { return Stream }
func (q *SetGroup) validate() error { return require(q.Read >= -1, len(q.Group) <= maxNameBytes) }

func (q *SetGroup) fields(c *codec) {
	c.bytes(&q.Group)
	c.streamID(&q.Last)
	c.int(&q.Read)
	c.flags(&q.AtEnd, &q.Update, &q.MakeStream)
}

func (q *SetGroup) run(e *Editor, _ *Result) Refusal {
	switch _, refusal := e.group(q.Group); {
	case refusal == Accepted && !q.Update:
		return Exists
	case refusal != Accepted && q.Update, refusal == NotFound && !q.MakeStream:
		return refusal
	case refusal == NotFound:
		e.editStream()
	}
	g := GroupInfo{Name: q.Group, Last: q.Last, Read: q.Read}
	if q.AtEnd {
		g.Last = e.s.stream.Last
	}
	e.putElement(g.Element())
	return Accepted
}

// DropGroup removes a group with its consumers and pending entries. If there is no such group, Changed is false.
type DropGroup struct{ Group []byte }

func (*DropGroup) code() uint8       { return codeDropGroup }
func (*DropGroup) kind() Kind        { return Stream }
func (q *DropGroup) fields(c *codec) { c.bytes(&q.Group) }

func (q *DropGroup) run(e *Editor, r *Result) Refusal {
	if !r.Existed {
		return NotFound
	}
	e.remove(groupID(q.Group))
	e.cut(e.s.prefixRanks(groupPrefix(tagConsumer, q.Group)))
	e.cut(e.s.prefixRanks(groupPrefix(tagPending, q.Group)))
	return Accepted
}

// SetConsumer creates a consumer unless it exists. With Remove it removes the consumer and its pending entries,
// and Count is their number. More than MaxEdits are refused as TooLarge.
type SetConsumer struct {
	Group, Consumer []byte
	Remove          bool
	Now             int64 // in milliseconds since 1970
}

func (*SetConsumer) code() uint8       { return codeSetConsumer }
func (*SetConsumer) kind() Kind        { return Stream }
func (q *SetConsumer) validate() error { return require(true, len(q.Consumer) <= maxNameBytes) }

func (q *SetConsumer) fields(c *codec) {
	c.bytes(&q.Group)
	c.bytes(&q.Consumer)
	c.flags(&q.Remove)
	c.int64(&q.Now)
}

func (q *SetConsumer) run(e *Editor, r *Result) Refusal {
	if _, refusal := e.group(q.Group); refusal != Accepted {
		return refusal
	}
	switch u, found := e.consumer(q.Group, q.Consumer); {
	case !found && !q.Remove:
		u.Seen = q.Now
		e.putElement(u.Element())
	case found && q.Remove:
		return e.removeConsumer(&u, false, r)
	}
	return Accepted
}

// DrainConsumer is one step of removing a consumer with any number of pending entries. It removes up to MaxEdits of them,
// and Count is their number. If others are left it sets More, and otherwise it removes the consumer too.
type DrainConsumer struct{ Group, Consumer []byte }

func (*DrainConsumer) code() uint8       { return codeDrainConsumer }
func (*DrainConsumer) kind() Kind        { return Stream }
func (q *DrainConsumer) validate() error { return require(true, len(q.Consumer) <= maxNameBytes) }

func (q *DrainConsumer) fields(c *codec) {
	c.bytes(&q.Group)
	c.bytes(&q.Consumer)
}

func (q *DrainConsumer) run(e *Editor, r *Result) Refusal {
	_, refusal := e.group(q.Group)
	if u, found := e.consumer(q.Group, q.Consumer); found && refusal == Accepted {
		return e.removeConsumer(&u, true, r)
	}
	return refusal
}

func (e *Editor) removeConsumer(u *ConsumerInfo, inSteps bool, r *Result) Refusal {
	pending := e.s.pendingOf(u, StreamID{}, false, MaxEdits+1, &r.Work)
	if r.More = len(pending) > MaxEdits; r.More && !inSteps {
		return TooLarge
	}
	r.Count = min(len(pending), MaxEdits)
	for i := range r.Count {
		e.remove(pendingID(u.Group, pending[i].ID))
	}
	if u.Pending -= r.Count; r.More {
		e.putElement(u.Element())
	} else {
		e.remove(consumerID(u.Group, u.Name))
	}
	return Accepted
}

// Groups returns the groups of a stream in Elements: see [ParseGroup]. Numbers has three values for each: its
// consumers, its pending entries, and its lag or -1 if that is unknown. It is refused as NotFound if there is no stream.
type Groups struct{}

func (*Groups) code() uint8   { return codeGroups }
func (*Groups) kind() Kind    { return Stream }
func (*Groups) fields(*codec) {}

func (*Groups) run(e *Editor, r *Result) Refusal {
	if !r.Existed {
		return NotFound
	}
	s := &e.s
	count := func(tag byte, group []byte) int64 {
		lo, hi := s.prefixRanks(groupPrefix(tag, group))
		return int64(hi - lo)
	}
	lo, hi := s.prefixRanks([]byte{tagGroup})
	lo, r.skip = lo+r.skip, 0
	for x := range s.walk(s.byID, lo, hi, false) {
		if !r.add(x) {
			break
		}
		g, _ := ParseGroup(x)
		r.Numbers = append(r.Numbers, count(tagConsumer, g.Name), count(tagPending, g.Name), int64(s.lag(&g)))
	}
	return Accepted
}

// lag returns the number of entries that a group has not read yet, or -1 if deletions make that unknown.
func (s *Structure) lag(g *GroupInfo) int {
	read := g.Read
	if s.stream.Added == 0 || read < 0 || s.deletedFrom(g.Last) {
		read = s.addedUpTo(g.Last)
	}
	if read < 0 {
		return -1
	}
	return s.stream.Added - read
}

// deletedFrom reports whether an entry at or above an ID may have been deleted from the middle of the stream.
func (s *Structure) deletedFrom(id StreamID) bool {
	deleted := s.stream.MaxDeleted
	return s.Len() > 0 && deleted != StreamID{} && deleted.Compare(s.entryID(0)) >= 0 && deleted.Compare(id) >= 0
}

// addedUpTo returns how many entries were ever added up to an ID. That is known at the ends of the stream, and
// -1 elsewhere.
func (s *Structure) addedUpTo(id StreamID) int {
	state := s.stream
	switch toLast := id.Compare(state.Last); {
	case state.Added == 0, toLast == 0, toLast < 0 && state.Len == 0:
		return state.Added
	case toLast > 0, s.deletedFrom(StreamID{}), id.Compare(s.entryID(0)) > 0:
		return -1
	case id == s.entryID(0):
		return state.Added - state.Len + 1
	}
	return state.Added - state.Len
}

// Consumers returns the consumers of a group in Elements: see [ParseConsumer]. Count is the number of its pending
// entries. If there are any, Numbers has Ms and Seq of the first one, and then of the last.
type Consumers struct{ Group []byte }

func (*Consumers) code() uint8       { return codeConsumers }
func (*Consumers) kind() Kind        { return Stream }
func (q *Consumers) fields(c *codec) { c.bytes(&q.Group) }

func (q *Consumers) run(e *Editor, r *Result) Refusal {
	_, refusal := e.group(q.Group)
	lo, hi := e.s.prefixRanks(groupPrefix(tagPending, q.Group))
	if r.Count = hi - lo; r.Count > 0 && r.skip == 0 {
		first, last := e.s.entryID(lo), e.s.entryID(hi-1)
		r.Numbers = []int64{int64(first.Ms), int64(first.Seq), int64(last.Ms), int64(last.Seq)}
	}
	lo, hi = e.s.prefixRanks(groupPrefix(tagConsumer, q.Group))
	r.addRange(&e.s, lo, hi, false)
	return refusal
}

// Pending returns pending entries of a group from First to Last in Elements: see [ParsePending]. Count is the
// number of all pending entries of the group.
type Pending struct {
	Group       []byte
	First, Last StreamID
	Reverse     bool
	Limit       int // 0 is none
	// OfConsumer keeps only those of Consumer, and DeliveredBy, unless it is 0, those last delivered by then.
	OfConsumer  bool
	Consumer    []byte
	DeliveredBy int64
}

func (*Pending) code() uint8 { return codePending }
func (*Pending) kind() Kind  { return Stream }

func (q *Pending) fields(c *codec) {
	c.bytes(&q.Group)
	c.streamID(&q.First)
	c.streamID(&q.Last)
	c.flags(&q.Reverse, &q.OfConsumer)
	c.int(&q.Limit)
	c.bytes(&q.Consumer)
	c.int64(&q.DeliveredBy)
}

func (q *Pending) run(e *Editor, r *Result) Refusal {
	_, refusal := e.group(q.Group)
	lo, hi := e.s.prefixRanks(groupPrefix(tagPending, q.Group))
	r.Count = hi - lo
	t, left := e.s.byID, q.Limit
	if left <= 0 {
		left = math.MaxInt
	}
	for x := range e.s.walk(t, t.Rank(pendingID(q.Group, q.First)), t.Rank(successor(pendingID(q.Group, q.Last))), q.Reverse) {
		r.Work.scanned += parseCost
		if p, _ := ParsePending(x); q.OfConsumer && !bytes.Equal(p.Consumer, q.Consumer) || q.DeliveredBy != 0 && p.Delivered > q.DeliveredBy {
			continue
		}
		if left--; !r.add(x) || left == 0 {
			break
		}
	}
	return refusal
}
