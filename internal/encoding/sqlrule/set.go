package sqlrule

import (
	"encoding/binary"
	"fmt"
)

// Kind says what a [Rule] demands.
type Kind uint8

// The kinds. Their numbers are stored. All but a Check pass a write that leaves their fields or its key as they are,
// because the table holds those already.
const (
	Value   Kind = iota + 1 // the one field is of the type in Text
	Check                   // the expression in Text is not false, and does not fail
	Index                   // the expression in Text does not fail, and gives at most MaxIndexBytes
	Key                     // the key spells a value for each field; Text has their types, separated by blanks
	NoLease                 // a write asks for no lease; Name is that of the key's constraint
)

// Rule is one demand on an entry.
type Rule struct {
	Kind Kind
	// Name is that of the constraint or index. It is empty for a Value.
	Name   string
	Fields []string // names, not paths
	Text   string
}

// Set has the rules of one table. It is kept encoded, so that it is immutable and comparable. The zero value has none.
type Set struct{ encoded string }

// NewSet returns the given rules, or an error for one that does not parse.
func NewSet(list []Rule) (Set, error) {
	var b []byte
	for _, r := range list {
		b = appendPrefixed(appendPrefixed(append(b, byte(r.Kind)), r.Name), r.Text)
		b = binary.AppendUvarint(b, uint64(len(r.Fields)))
		for _, name := range r.Fields {
			b = appendPrefixed(b, name)
		}
	}
	if _, err := compile(list); err != nil {
		return Set{}, fmt.Errorf("sqlrule: %w", err)
	}
	return Set{string(b)}, nil
}

// Decode returns the set whose [Set.Encoded] is b, and false if b is empty or malformed. It does not parse the texts,
// so that a client can read a definition with the rules of a later release.
func Decode(b []byte) (Set, bool) {
	s := Set{string(b)}
	if len(s.List()) == 0 {
		return Set{}, false
	}
	return s, true
}

// Encoded returns the encoding, which is empty for the zero value.
func (s Set) Encoded() string { return s.encoded }

// IsZero reports whether there are no rules.
func (s Set) IsZero() bool { return s.encoded == "" }

// List returns the rules. The caller may keep the slice.
func (s Set) List() (list []Rule) {
	for d := (decoder{rest: s.encoded}); d.rest != ""; {
		r := Rule{Kind: Kind(d.number()), Name: d.text(), Text: d.text()}
		for n := d.number(); n > 0 && !d.failed; n-- {
			r.Fields = append(r.Fields, d.text())
		}
		if d.failed {
			return nil
		}
		list = append(list, r)
	}
	return list
}

func appendPrefixed(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

type decoder struct {
	rest   string
	failed bool
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint([]byte(d.rest[:min(len(d.rest), binary.MaxVarintLen64)]))
	d.rest, d.failed = d.rest[max(n, 0):], d.failed || n <= 0
	return v
}

func (d *decoder) text() (s string) {
	n := d.number()
	if d.failed = d.failed || n > uint64(len(d.rest)); !d.failed {
		s, d.rest = d.rest[:n], d.rest[n:]
	}
	return s
}
