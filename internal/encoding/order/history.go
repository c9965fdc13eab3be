package order

import "encoding/binary"

// MaxHistoryBytes limits a History, so that the numbered fields of a change stay within what released clients decode.
const MaxHistoryBytes = 2048

// History is the encoded list of all writes and removals that one transaction has made of an entry. A commit has only
// their net effect, which foreign keys and triggers can tell from the real sequence. It is a string so that a Place
// stays comparable and owns its memory.
type History string

// WriteKind says how a Write gives the entry's value.
type WriteKind uint8

// The kinds of writes. The value of an absent entry has no fields.
const (
	// Removal removes the entry.
	Removal WriteKind = iota
	// FromPrevious is the value before this write, with Fields applied.
	FromPrevious
	// FromFinal is the value that the transaction ends with, with Fields applied.
	FromFinal
)

// Write is one element of a History.
type Write struct {
	Number uint32 // as Place.Write
	Kind   WriteKind
	Fields []Field
}

// Field sets a top-level field to an encoded value, or removes it if that is empty.
type Field struct{ Name, Value []byte }

// Append appends w to the encoding of a History.
func (w *Write) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(w.Number)), uint64(w.Kind))
	dst = binary.AppendUvarint(dst, uint64(len(w.Fields)))
	for _, f := range w.Fields {
		dst = append(binary.AppendUvarint(dst, uint64(len(f.Name))), f.Name...)
		dst = append(binary.AppendUvarint(dst, uint64(len(f.Value))), f.Value...)
	}
	return dst
}

// Writes decodes h. It returns nil if h is empty or malformed.
func (h History) Writes() (writes []Write) {
	for r := (reader{b: []byte(h)}); len(r.b) > 0; {
		number, kind, count := r.uint32(), r.uvarint(), r.uvarint()
		w := Write{Number: number, Kind: WriteKind(kind)}
		for ; count > 0 && !r.failed; count-- {
			w.Fields = append(w.Fields, Field{Name: r.bytes(), Value: r.bytes()})
		}
		if r.failed || kind > uint64(FromFinal) {
			return nil
		}
		writes = append(writes, w)
	}
	return writes
}

// WithoutHistory returns the numbered fields of a change without the History in its mark, for whoever must not pass on
// the entry's values as they are. It does not modify extra.
func WithoutHistory(extra []byte) []byte {
	mark, _ := MarkOf(extra)
	if mark.Place.History == "" {
		return extra
	}
	mark.Place.History = ""
	return withMark(extra, &mark)
}

// withMark returns a copy of the numbered fields of a change in which mark replaces their own.
func withMark(extra []byte, mark *Mark) (kept []byte) {
	for fields := (reader{b: extra}); len(fields.b) > 0; {
		rest := fields.b
		if number, _ := fields.uvarint(), fields.bytes(); number == field {
			kept = mark.AppendField(kept)
		} else {
			kept = append(kept, rest[:len(rest)-len(fields.b)]...)
		}
	}
	return kept
}

func (r *reader) bytes() (b []byte) {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.b, r.failed = nil, true
		return nil
	}
	b, r.b = r.b[:n:n], r.b[n:]
	return b
}
