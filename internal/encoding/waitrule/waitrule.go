// Package waitrule says which writes to a table wait for the database's verdict. The rules come from the constraints that
// only the database checks, and from the unique ones that are not deferrable, under which it may refuse a swap of values.
// They are part of the definition of the table's space. The package is pure.
package waitrule

import (
	"bytes"
	"hash/crc32"
	"iter"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Writes is a set of kinds of writes.
type Writes uint8

// The kinds of writes. Updates stands for those that change one of a rule's fields, or for all if it has none.
const (
	Inserts Writes = 1 << iota
	Updates
	Deletes

	AllWrites = Inserts | Updates | Deletes
)

// A rule is encoded as a byte of flags, its name and its fields. No name of a database is empty or has a zero byte.
const (
	flagNullPasses = 1 << 3
	flagSwaps      = 1 << 4
	flagRule       = 1 << 6 // keeps the flags from being zero
	nameSeparator  = "\x00"
	ruleSeparator  = "\x00\x00"
)

// DigestBits is the size of a Set's digest.
const DigestBits = 24

// AnyName is the name of a rule that stands for all constraints of its table.
const AnyName = "*"

// Rule describes the writes that one constraint concerns.
type Rule struct {
	Name   string
	Fields []string
	On     Writes
	// NullPasses says that an insert or an update does not wait if one of Fields is null afterwards.
	NullPasses bool
	// Swaps says that a transaction waits if its rows exchange values of the unique constraint of this name.
	Swaps bool
}

// Set is the rules of one table. It is comparable and immutable, and its zero value has none.
type Set struct {
	encoded string
	digest  uint32
}

// NewSet returns the set of some rules.
func NewSet(rules []Rule) Set {
	encoded := make([]string, len(rules))
	for i, r := range rules {
		flags := flagRule | byte(r.On&AllWrites)
		if r.NullPasses {
			flags |= flagNullPasses
		}
		if r.Swaps {
			flags |= flagSwaps
		}
		encoded[i] = strings.Join(append([]string{string(rune(flags)) + r.Name}, r.Fields...), nameSeparator)
	}
	return Decode([]byte(strings.Join(encoded, ruleSeparator)))
}

// Decode is the inverse of [Set.Encoded]. Any bytes are some set.
func Decode(b []byte) Set {
	if len(b) == 0 {
		return Set{}
	}
	return Set{string(b), crc32.ChecksumIEEE(b)>>(32-DigestBits) | 1}
}

// Encoded returns the form in which a definition has the set.
func (s Set) Encoded() string { return s.encoded }

// IsZero reports whether no write waits.
func (s Set) IsZero() bool { return s.encoded == "" }

// Digest identifies the rules. It is 0 only if there are none.
func (s Set) Digest() uint32 { return s.digest }

// Concerns reports whether some writes of the given kinds wait. changes reports whether an update may change a field.
func (s Set) Concerns(kinds Writes, changes func(field string) bool) bool {
	for r := range s.all() {
		if on := r.on() & kinds; on&^Updates != 0 || on == Updates && (r.fields == "" || r.anyField(changes)) {
			return true
		}
	}
	return false
}

// Write is the net effect of a transaction on one entry.
type Write struct {
	// Before and After are its fields. Each is nil if there is no entry.
	Before, After []byte
	// Recreated says that it was deleted in between.
	Recreated bool
	// NullIfAbsent reports whether the column of a field that After lacks is known to be null.
	NullIfAbsent func(field string) bool
}

// Awaits returns the name of the first rule for which a write waits, and reports whether there is one.
func (s Set) Awaits(w *Write) (name string, waits bool) {
	for r := range s.all() {
		if r.awaits(w) {
			return r.name, true
		}
	}
	return "", false
}

// AwaitsSwap reports whether a transaction waits if its rows exchange values of a unique constraint.
func (s Set) AwaitsSwap(constraint string) bool {
	for r := range s.all() {
		if r.flags&flagSwaps != 0 && (r.name == constraint || r.name == AnyName) {
			return true
		}
	}
	return false
}

// encodedRule is a rule that is read in place, since every write to its table goes through all of them.
type encodedRule struct {
	flags        byte
	name, fields string
}

func (s Set) all() iter.Seq[encodedRule] {
	return func(yield func(encodedRule) bool) {
		for text := range strings.SplitSeq(s.encoded, ruleSeparator) {
			if text == "" {
				continue
			}
			name, fields, _ := strings.Cut(text[1:], nameSeparator)
			if !yield(encodedRule{text[0], name, fields}) {
				return
			}
		}
	}
}

func (r encodedRule) on() Writes { return Writes(r.flags) & AllWrites }

func (r encodedRule) awaits(w *Write) bool {
	switch {
	case w.Before != nil && (w.After == nil || w.Recreated) && r.on()&Deletes != 0:
		return true
	case w.After == nil, r.flags&flagNullPasses != 0 && r.anyField(w.leavesNull):
		return false
	case (w.Before == nil || w.Recreated) && r.on()&Inserts != 0:
		return true
	case w.Before == nil, r.on()&Updates == 0, bytes.Equal(w.Before, w.After):
		return false
	}
	return r.fields == "" || r.anyField(w.changes)
}

func (r encodedRule) anyField(holds func(field string) bool) bool {
	for field := range strings.SplitSeq(r.fields, nameSeparator) {
		if field != "" && holds(field) {
			return true
		}
	}
	return false
}

func (w *Write) leavesNull(field string) bool {
	if value, present := msgp.Field(w.After, field); present {
		return msgp.KindOf(value) == msgp.Nil
	}
	return w.NullIfAbsent(field)
}

func (w *Write) changes(field string) bool {
	before, _ := msgp.Field(w.Before, field)
	after, _ := msgp.Field(w.After, field)
	return !bytes.Equal(before, after)
}
