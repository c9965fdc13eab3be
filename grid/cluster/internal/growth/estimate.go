package growth

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Entries gives the current entries of one partition. *space.Partition implements it.
type Entries interface {
	Get(id space.ID, key []byte) (space.Entry, space.Code)
	Elements(id space.ID, e *space.Entry) *structure.Structure
}

// Estimate tries the operations of one command out on copies of their entries, to find whether they add more bytes than
// they remove. An overwrite with as many bytes does not, nor a move between lists or an append that trims a stream.
// Where the outcome is not certain, it counts what an operation may add and not what it may remove.
//
// The zero value is ready for a command whose operations take effect together.
type Estimate struct {
	// Independent is that of the command.
	Independent bool

	entries map[entryKey]*draft
	unknown bool // an operation adds bytes that cannot be counted
}

type entryKey struct {
	space space.ID
	key   string
}

// draft is an entry after the operations so far.
type draft struct {
	exists   bool
	kind     space.Kind
	value    []byte
	elements *structure.Structure
	before   int64 // its bytes before the command
}

// bytes leaves out the key of a structure, so that an element can move to a new list.
func (d *draft) bytes(key string) int64 {
	switch {
	case d.elements != nil:
		return d.elements.Payload()
	case d.exists:
		return int64(len(key) + len(d.value))
	}
	return 0
}

// Add tries an operation out. in is its partition.
func (e *Estimate) Add(in Entries, o *space.Op) {
	certain := !e.Independent || o.Match == 0 && o.Template == nil && o.Predicate == nil && o.Mode == space.ModeUpsert
	switch o.Code {
	case space.OpTake:
		if d := e.draftOf(in, o); certain {
			*d = draft{before: d.before}
		}
	case space.OpWrite:
		if d := e.draftOf(in, o); certain || int64(len(o.Key)+len(o.Value)) > d.bytes(string(o.Key)) {
			*d = draft{exists: true, kind: o.Kind, value: o.Value, before: d.before}
		}
	case space.OpChange:
		e.change(e.draftOf(in, o), o, certain)
	case space.OpStructure:
		e.edit(e.draftOf(in, o), o)
	default:
		e.unknown = e.unknown || classOf(o) == Adds
	}
}

func (e *Estimate) draftOf(in Entries, o *space.Op) *draft {
	at := entryKey{o.Space, string(o.Key)}
	if d := e.entries[at]; d != nil {
		return d
	}
	d := &draft{}
	if entry, code := in.Get(o.Space, o.Key); code == space.OK {
		d.exists, d.kind, d.value = true, entry.Kind, entry.Value
		if entry.Kind.IsStructure() {
			d.elements = in.Elements(o.Space, &entry)
		}
		d.before = d.bytes(at.key)
	}
	if e.entries == nil {
		e.entries = map[entryKey]*draft{}
	}
	e.entries[at] = d
	return d
}

func (e *Estimate) change(d *draft, o *space.Op, certain bool) {
	if d.exists && !d.kind.IsStructure() {
		if value, err := space.Mutate(d.kind, d.value, o.Mutations); err == nil {
			if certain || len(value) > len(d.value) {
				d.value = value
			}
			return
		}
	}
	e.unknown = e.unknown || classOf(o) == Adds
}

func (e *Estimate) edit(d *draft, o *space.Op) {
	if structure.IsRead(o.Value) {
		return
	}
	// A structure has no elements here if it has changed since its entry was read.
	if request, err := structure.Decode(o.Value); err == nil && (!d.exists || d.elements != nil) {
		var editor structure.Editor
		editor.Reset(d.elements)
		if _, refusal := editor.Do(request); refusal == structure.Accepted {
			d.exists, d.kind, d.elements = editor.Exists(), space.Kind(editor.Kind()), editor.Structure()
			return
		}
	}
	e.unknown = e.unknown || classOf(o) == Adds
}

// Grows reports whether the operations so far would leave more bytes than there were.
func (e *Estimate) Grows() bool {
	var net int64
	for at, d := range e.entries {
		net += d.bytes(at.key) - d.before
	}
	return e.unknown || net > 0
}
