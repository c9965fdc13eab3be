package structure

import (
	"bytes"
	"errors"
	"math"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// EditOp says what an edit does. The numbers are those of space.ChangeOp.
type EditOp uint8

// The operations of edits.
const (
	ElementPut      EditOp = 8  // the element with the ID now has the value
	ElementRemoved  EditOp = 9  // the element with the ID is gone
	ElementsRemoved EditOp = 10 // in a list or stream, all from the ID up to and including the ID in the value are gone
)

// Edit is one modification of a structure.
type Edit struct {
	Op EditOp
	Element
}

// Editor runs requests on a private copy of a structure. It is not safe for concurrent use. The zero
// value has no structure, like a key without an entry.
type Editor struct {
	// Edits are the modifications so far. They alias the requests. The caller may truncate the slice.
	Edits []Edit

	s      Structure
	key    []byte // scratch
	result Result // of the request that is running, which saves an allocation
}

// Reset makes the editor start from s, which may be nil.
func (e *Editor) Reset(s *Structure) {
	clear(e.Edits)
	if e.Edits, e.s, e.result = e.Edits[:0], (Structure{}), (Result{}); s != nil {
		e.s = *s
		e.fork()
	}
}

// fork makes further requests leave the copies of e.s as they are.
func (e *Editor) fork() {
	e.s.byID.Fork()
	e.s.byScore.Fork()
}

// Exists reports whether there is a structure after the requests so far.
func (e *Editor) Exists() bool { return e.s.stream != nil || e.s.byID.Len() > 0 }

// Kind returns the kind of the structure, if it exists.
func (e *Editor) Kind() Kind { return e.s.kind }

// AppendRoot appends the value of the structure's entry, if it exists.
func (e *Editor) AppendRoot(dst []byte) []byte { return e.s.AppendRoot(dst) }

// Structure returns the structure after the requests so far, or nil if there is none. Later requests do not change it.
func (e *Editor) Structure() *Structure {
	if !e.Exists() {
		return nil
	}
	s := e.s
	e.fork()
	return &s
}

// Do runs a request that is valid: see [Validate]. A request that is refused has changed nothing.
func (e *Editor) Do(req Request) (Result, Refusal) { return e.do(req, 0) }

// do is Do with the first skip elements of the result left out.
func (e *Editor) do(req Request, skip int) (Result, Refusal) {
	switch kind := req.kind(); {
	case !e.Exists():
		e.s = Structure{kind: kind}
	case kind != e.s.kind:
		return Result{}, WrongKind
	}
	r := &e.result
	*r = Result{Existed: e.Exists(), skip: skip}
	edits, state := len(e.Edits), e.s.stream
	if refusal := req.run(e, r); refusal != Accepted {
		return Result{Work: r.Work}, refusal
	}
	r.Work.edits = len(e.Edits) - edits
	r.Len, r.Changed = e.s.Len(), len(e.Edits) > edits || e.s.stream != state
	return *r, Accepted
}

// find returns the value of an element, and its rank by ID.
func (e *Editor) find(id []byte) (value []byte, rank int, found bool) {
	e.key = e.s.kind.key(e.key[:0], id)
	return e.s.byID.Find(e.key)
}

func (e *Editor) scoreKey(member, score []byte) []byte {
	e.key = append(append(e.key[:0], score...), member...)
	return e.key
}

// put adds or replaces an element.
func (e *Editor) put(id, value []byte) {
	var old []byte
	if e.s.kind == SortedSet {
		old, _, _ = e.find(id)
	}
	e.replace(id, old, value)
}

// replace is put for a caller that has looked the element up. old is its value, or nil if it is absent.
func (e *Editor) replace(id, old, value []byte) {
	if e.s.kind == SortedSet {
		if old != nil {
			e.unindex(id, old)
		}
		e.s.byScore.Put(e.scoreKey(id, value), nil)
	}
	e.key = e.s.kind.key(e.key[:0], id)
	e.s.byID.Put(e.key, value)
	e.Edits = append(e.Edits, Edit{ElementPut, Element{id, value}})
}

// remove removes an element, and reports whether there was one.
func (e *Editor) remove(id []byte) bool {
	old, rank, found := e.find(id)
	if !found {
		return false
	}
	if e.s.byID.Cut(rank, rank+1); e.s.kind == SortedSet {
		e.unindex(id, old)
	}
	e.Edits = append(e.Edits, Edit{ElementRemoved, Element{ID: id}})
	return true
}

func (e *Editor) unindex(member, score []byte) {
	rank := e.s.byScore.Rank(e.scoreKey(member, score))
	e.s.byScore.Cut(rank, rank+1)
}

// cut removes a range of ranks from a list or stream, with one edit.
func (e *Editor) cut(lo, hi int) {
	if lo >= hi {
		return
	}
	edit := Edit{Op: ElementRemoved}
	if edit.ID, _ = e.s.byID.At(lo); hi-lo > 1 {
		edit.Op = ElementsRemoved
		edit.Value, _ = e.s.byID.At(hi - 1)
	}
	e.s.byID.Cut(lo, hi)
	e.Edits = append(e.Edits, edit)
}

// ErrDamaged means that stored elements are not those of a structure, or do not agree with their root.
var ErrDamaged = errors.New("structure: the elements do not match their entry")

// Builder puts a structure together from elements in any order, or follows its edits. It copies what it is given.
type Builder struct{ e Editor }

// NewBuilder returns a builder that starts from a structure of the kind, which may be nil.
func NewBuilder(kind Kind, from *Structure) *Builder {
	b := &Builder{}
	b.e.Reset(from)
	b.e.s.kind = kind
	return b
}

// Add adds or replaces an element. It fails with ErrDamaged.
func (b *Builder) Add(id, value []byte) error { return b.Apply(Edit{ElementPut, Element{id, value}}) }

// Apply repeats an edit. It fails with ErrDamaged.
func (b *Builder) Apply(edit Edit) error {
	switch e := &b.e; {
	case edit.Op == ElementPut && e.s.kind.accepts(edit.Element):
		e.put(edit.ID, edit.Value)
	case edit.Op == ElementRemoved:
		e.remove(edit.ID)
	case edit.Op == ElementsRemoved && !e.s.kind.hashed():
		e.cut(e.s.byID.Rank(edit.ID), e.s.byID.Rank(successor(edit.Value)))
	default:
		return ErrDamaged
	}
	b.e.Edits = b.e.Edits[:0]
	return nil
}

// Finish returns the structure that has the given root. It fails with ErrDamaged if elements are missing or in excess.
func (b *Builder) Finish(root []byte) (*Structure, error) {
	s := &b.e.s
	r, ok := ParseRoot(s.kind, root)
	if s.kind == Stream {
		s.stream = &r.StreamState
		ok = ok && r.Len == s.byID.Rank([]byte{tagGroup})
	}
	if !ok || r.Elements != s.byID.Len() || !b.e.Exists() {
		return nil, ErrDamaged
	}
	return b.e.Structure(), nil
}

// accepts reports whether an element is well formed for the kind.
func (k Kind) accepts(x Element) bool {
	if len(x.ID) > MaxElementBytes || len(x.Value) > MaxElementBytes {
		return false
	}
	switch k {
	case List:
		return validPosition(x.ID)
	case Set:
		return len(x.Value) == 0
	case SortedSet:
		f := ScoreOf(x.Value)
		return !math.IsNaN(f) && (f != 0 || !math.Signbit(f))
	case Map:
		return msgp.IsCanonical(x.Value)
	case Stream:
		return validStreamElement(x)
	}
	return false
}

// successor returns the lowest key above the given one.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
