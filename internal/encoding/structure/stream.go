package structure

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
)

// The first byte of an ID tells the four types of a stream's elements apart. Entries sort first, so their
// ranks are those of the tree. In the IDs, a stream ID is 16 bytes, and a group that is followed by more has
// its length in front, as a uvarint.
const (
	tagEntry    = 0 // then the stream ID. The value is the caller's: by convention a msgpack array of names and values
	tagGroup    = 1 // then the name; see GroupInfo
	tagConsumer = 2 // then group and name; see ConsumerInfo
	tagPending  = 3 // then group and stream ID; see PendingInfo

	streamIDBytes = 16
	// trimStep is the number of entries that an approximate trim removes together.
	trimStep = 100
)

// StreamID identifies an entry of a stream: a time in milliseconds since 1970, and a sequence number.
type StreamID struct{ Ms, Seq uint64 }

// String returns the ID as Redis writes it.
func (id StreamID) String() string {
	return strconv.FormatUint(id.Ms, 10) + "-" + strconv.FormatUint(id.Seq, 10)
}

// Compare returns -1, 0 or 1.
func (id StreamID) Compare(other StreamID) int {
	return cmp.Or(cmp.Compare(id.Ms, other.Ms), cmp.Compare(id.Seq, other.Seq))
}

// Element returns the ID of the entry's element, as a [Bound] takes it.
func (id StreamID) Element() []byte {
	return id.append(append(make([]byte, 0, 1+streamIDBytes), tagEntry))
}

func (id StreamID) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}

// EntryID returns the stream ID of an element. ok is false if the element is not an entry.
func EntryID(element []byte) (id StreamID, ok bool) {
	if len(element) != 1+streamIDBytes || element[0] != tagEntry {
		return id, false
	}
	return trailingID(element), true
}

func trailingID(element []byte) StreamID {
	b := element[len(element)-streamIDBytes:]
	return StreamID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

func later(a, b StreamID) StreamID {
	if a.Compare(b) < 0 {
		return b
	}
	return a
}

// StreamState is what a stream keeps in its root.
type StreamState struct {
	Len        int      // entries
	Added      int      // entries ever added
	Last       StreamID // the highest ID ever added
	MaxDeleted StreamID // the highest ID that DeleteEntries has removed
}

// editStream returns the stream's state for modification. It creates the stream if need be.
func (e *Editor) editStream() *StreamState {
	state := new(StreamState)
	if e.s.stream != nil {
		*state = *e.s.stream
	}
	e.s.stream = state
	return state
}

func (s *Structure) entryID(rank int) StreamID { return trailingID(s.at(s.byID, rank).ID) }

func validStreamElement(x Element) bool {
	_, entry := EntryID(x.ID)
	_, group := ParseGroup(x)
	_, consumer := ParseConsumer(x)
	_, pending := ParsePending(x)
	return entry || group || consumer || pending
}

// IDMode says how [Append] chooses an ID.
type IDMode uint8

// The modes.
const (
	AutoID  IDMode = iota // ID.Ms is the time of day; the entry gets that or the next free ID
	AutoSeq               // the entry gets ID.Ms, and the next free sequence number
	ExactID
)

// Append adds an entry to a stream, trims the stream, and returns the entry's ID in Elements. With IfExists it
// does not create the stream, and returns nothing then. It is refused as Unmet if the ID is not above all
// earlier ones, and as OutOfRange if the highest possible ID has been used.
type Append struct {
	Mode     IDMode
	ID       StreamID
	Value    []byte
	IfExists bool
	Trim     TrimStream
}

func (*Append) code() uint8 { return codeAppend }
func (*Append) kind() Kind  { return Stream }
func (q *Append) validate() error {
	return cmp.Or(require(q.Mode <= ExactID, fitting(q.Value)), q.Trim.validate())
}

func (q *Append) fields(c *codec) {
	enum(c, &q.Mode)
	c.streamID(&q.ID)
	c.bytes(&q.Value)
	c.flags(&q.IfExists)
	q.Trim.fields(c)
}

func (q *Append) run(e *Editor, r *Result) Refusal {
	var last StreamID
	if r.Existed {
		last = e.s.stream.Last
	} else if q.IfExists {
		return Accepted
	}
	id := q.ID
	switch {
	case last == StreamID{math.MaxUint64, math.MaxUint64}:
		return OutOfRange
	case q.Mode == ExactID:
	case id.Ms > last.Ms:
		id.Seq = 0
	case q.Mode == AutoID && last.Seq == math.MaxUint64:
		id = StreamID{Ms: last.Ms + 1}
	case q.Mode == AutoID, id.Ms == last.Ms:
		id = StreamID{last.Ms, last.Seq + 1}
	}
	if id.Compare(last) <= 0 {
		return Unmet
	}
	element, state := id.Element(), e.editStream()
	e.put(element, q.Value)
	state.Len, state.Added, state.Last = state.Len+1, state.Added+1, id
	r.add(Element{ID: element})
	return q.Trim.run(e, r)
}

// TrimBy says which entries a trim keeps.
type TrimBy uint8

// The rules of trims.
const (
	KeepAll  TrimBy = iota
	KeepLast        // the newest MaxLen
	KeepFrom        // those from MinID on
)

// TrimStream removes the oldest entries of a stream. Count is their number. Unless it is 0, Limit bounds them.
// Approximate removes only multiples of 100.
type TrimStream struct {
	By          TrimBy
	MaxLen      int
	MinID       StreamID
	Approximate bool
	Limit       int
}

func (*TrimStream) code() uint8 { return codeTrimStream }
func (*TrimStream) kind() Kind  { return Stream }
func (q *TrimStream) validate() error {
	return require(q.By <= KeepFrom && q.MaxLen >= 0 && q.Limit >= 0, true)
}

func (q *TrimStream) fields(c *codec) {
	if enum(c, &q.By); q.By != KeepAll {
		c.int(&q.MaxLen)
		c.streamID(&q.MinID)
		c.flags(&q.Approximate)
		c.int(&q.Limit)
	}
}

func (q *TrimStream) run(e *Editor, r *Result) Refusal {
	n := 0
	switch q.By {
	case KeepAll:
	case KeepLast:
		n = max(0, e.s.Len()-q.MaxLen)
	case KeepFrom:
		n = e.s.byID.Rank(q.MinID.Element())
	}
	if q.Limit > 0 {
		n = min(n, q.Limit)
	}
	if q.Approximate && n < e.s.Len() {
		n -= n % trimStep
	}
	if r.Count = n; n > 0 {
		e.cut(0, n)
		e.editStream().Len -= n
	}
	return Accepted
}

// DeleteEntries removes entries of a stream. Count is the number of those that were there.
type DeleteEntries struct{ IDs []StreamID }

func (*DeleteEntries) code() uint8       { return codeDeleteEntries }
func (*DeleteEntries) kind() Kind        { return Stream }
func (q *DeleteEntries) validate() error { return require(true, len(q.IDs) <= MaxEdits) }
func (q *DeleteEntries) fields(c *codec) { c.streamIDs(&q.IDs) }

func (q *DeleteEntries) run(e *Editor, r *Result) Refusal {
	for _, id := range q.IDs {
		if e.remove(id.Element()) {
			state := e.editStream()
			state.Len, state.MaxDeleted = state.Len-1, later(state.MaxDeleted, id)
			r.Count++
		}
	}
	return Accepted
}

// SetLast sets the state of a stream. A negative Added and a zero MaxDeleted keep those values. It is refused as
// NotFound if there is no stream, as Unmet if an entry is above Last, and as OutOfRange if Added is below the length.
type SetLast struct {
	Last, MaxDeleted StreamID
	Added            int
}

func (*SetLast) code() uint8 { return codeSetLast }
func (*SetLast) kind() Kind  { return Stream }

func (q *SetLast) fields(c *codec) {
	c.streamID(&q.Last)
	c.streamID(&q.MaxDeleted)
	c.int(&q.Added)
}

func (q *SetLast) run(e *Editor, r *Result) Refusal {
	switch n := e.s.Len(); {
	case !r.Existed:
		return NotFound
	case n > 0 && q.Last.Compare(e.s.entryID(n-1)) < 0:
		return Unmet
	case q.Added >= 0 && q.Added < n:
		return OutOfRange
	}
	state := e.editStream()
	if state.Last = q.Last; q.Added >= 0 {
		state.Added = q.Added
	}
	state.MaxDeleted = cmp.Or(q.MaxDeleted, state.MaxDeleted)
	return Accepted
}
