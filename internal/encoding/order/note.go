package order

import (
	"encoding/binary"
	"math"
)

// The limits of a Note. With a History it stays within what released clients decode of a change.
const (
	MaxNoteBytes = 1536
	// MaxAwaitedBytes limits the part of the waiting jobs, and MaxOriginBytes that of the origin.
	MaxAwaitedBytes = 1024
	MaxOriginBytes  = 1024
)

// The numbered fields of a Note.
const (
	noteAwaited  = 1
	noteOrigin   = 2
	noteProposal = 3
)

// Note is what a transaction tells the sink of a reader beside its writes: the jobs that wait for the sink's verdict, the
// token under which the sink has written it in advance, and the call that it was made for.
// One of its writes to that reader's tables carries it, so it commits and is delivered
// with them. It consists of numbered fields, and is a string so that a Place stays comparable and owns its memory.
type Note string

// Awaited names the jobs that wait until a transaction is in the tables.
type Awaited struct {
	// Token is random. The jobs have its hash, so that whoever can read one cannot make up its verdict.
	Token []byte
	// Writes counts the entries of the reader's tables that the transaction changes. A sink that has fewer changes of it, as
	// after the resync of one partition, gives no verdict.
	Writes int
	Jobs   []JobKey
}

// JobKey names an entry of a queue.
type JobKey struct {
	Space uint32
	Key   []byte
}

// Origin is the call for which a transaction was made.
type Origin struct {
	Unit, Method, RequestID string
	Request                 []byte
	// Answer is the key of the entry that has the call's outcome for repeats, or nil. That entry has Nonce, unless the
	// request id has expired and was used again.
	Answer, Nonce []byte
}

// With returns n with the waiting jobs, and reports whether they fit into MaxAwaitedBytes.
func (n Note) With(a *Awaited) (Note, bool) {
	value := binary.AppendUvarint(appendPrefixed(nil, a.Token), uint64(a.Writes))
	for _, job := range a.Jobs {
		value = appendPrefixed(binary.AppendUvarint(value, uint64(job.Space)), job.Key)
	}
	return n + Note(appendPrefixed([]byte{noteAwaited}, value)), len(value) <= MaxAwaitedBytes
}

// Proposing returns n with the token of a transaction that the sink writes before the grid commits it. It must precede From.
func (n Note) Proposing(token []byte) Note {
	return n + Note(appendPrefixed([]byte{noteProposal}, token))
}

// Proposal returns that token, or nil.
func (n Note) Proposal() []byte {
	if n == "" {
		return nil
	}
	token, _ := fieldOf([]byte(n), noteProposal)
	return token
}

// From returns n with an origin. The request is left out if there is no room for it, and then the request id. Without room
// for the rest, the result is n.
func (n Note) From(o Origin) Note {
	const header = 3
	room := min(MaxOriginBytes, MaxNoteBytes-len(n)-header)
	size := func() int { // each of the six lengths takes up to two bytes
		return len(o.Unit) + len(o.Method) + len(o.RequestID) + len(o.Request) + len(o.Answer) + len(o.Nonce) + 12
	}
	if withRequest := size(); withRequest-len(o.Request) > room {
		o.RequestID = ""
	}
	if size() > room {
		o.Request = nil
	}
	if size() > room {
		return n
	}
	value := appendPrefixed(appendPrefixed(appendPrefixed(make([]byte, 0, size()), o.Unit), o.Method), o.RequestID)
	value = appendPrefixed(appendPrefixed(appendPrefixed(value, o.Request), o.Answer), o.Nonce)
	return n + Note(appendPrefixed(append(make([]byte, 0, len(value)+header), noteOrigin), value))
}

// WithoutRequest returns n without the request and its id.
func (n Note) WithoutRequest() (short Note) {
	if a, ok := n.Awaited(); ok {
		short, _ = short.With(&a) // they have fitted before
	}
	if token := n.Proposal(); token != nil {
		short = short.Proposing(token)
	}
	if o, ok := n.Origin(); ok {
		o.RequestID, o.Request = "", nil
		short = short.From(o)
	}
	return short
}

// Awaited returns the waiting jobs of n, and reports whether it has any.
func (n Note) Awaited() (a Awaited, ok bool) {
	value, ok := fieldOf([]byte(n), noteAwaited)
	if !ok {
		return a, false
	}
	r := reader{b: value}
	a.Token, a.Writes = r.bytes(), int(min(r.uvarint(), math.MaxInt32))
	for len(r.b) > 0 {
		a.Jobs = append(a.Jobs, JobKey{Space: r.uint32(), Key: r.bytes()})
	}
	return a, !r.failed && len(a.Token) > 0 && len(a.Jobs) > 0
}

// Origin returns the origin in n, and reports whether it has one.
func (n Note) Origin() (o Origin, ok bool) {
	value, ok := fieldOf([]byte(n), noteOrigin)
	if !ok {
		return o, false
	}
	r := reader{b: value}
	o = Origin{Unit: string(r.bytes()), Method: string(r.bytes()), RequestID: string(r.bytes()), Request: r.bytes(), Answer: r.bytes(), Nonce: r.bytes()}
	return o, !r.failed
}

// NoteOf returns the note among the numbered fields of a change, or "".
func NoteOf(extra []byte) Note {
	mark, _ := MarkOf(extra)
	return mark.Place.Note
}

// WithoutNote returns the numbered fields of a change without the Note in its mark, for all but the reader's sink. It does not
// modify extra.
func WithoutNote(extra []byte) []byte {
	mark, _ := MarkOf(extra)
	if mark.Place.Note == "" {
		return extra
	}
	mark.Place.Note = ""
	return withMark(extra, &mark)
}

func appendPrefixed[T string | []byte](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
