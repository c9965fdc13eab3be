package sqltype

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// MaxBytes limits a declaration. It holds an enum of 4,000 labels of the greatest length.
const MaxBytes = 256 << 10

// microDigits is the length of the fraction of a second that PostgreSQL keeps.
const microDigits = 6

// Kind selects the rules of a type.
type Kind uint8

// The kinds. Plain is only an element of a List.
const (
	None Kind = iota
	Date
	TimeOfDay
	Time
	UUID
	Char
	Enum
	Unordered
	Opaque
	Document
	List
	Plain
)

// Type is a declaration. The empty one has no rules. Methods other than Check expect one that has passed it.
type Type string

// EnumOf returns the enum with the given labels, in ascending order.
func EnumOf(labels []string) Type {
	escaped, escape := make([]string, len(labels)), strings.NewReplacer(`\`, `\\`, `|`, `\|`)
	for i, label := range labels {
		escaped[i] = escape.Replace(label)
	}
	return Type("enum(" + strings.Join(escaped, "|") + ")")
}

// Kind returns the kind of t, or None if it names none.
func (t Type) Kind() Kind {
	if strings.HasSuffix(string(t), "[]") {
		return List
	}
	word, _, parameter := strings.Cut(string(t), "(")
	switch {
	case word == "timeofday":
		return TimeOfDay
	case parameter:
		return kindWithParameter(word)
	}
	switch word {
	case "date":
		return Date
	case "uuid":
		return UUID
	case "char":
		return Char
	case "jsonb":
		return Document
	case "bool", "number", "string", "bytes", "time":
		return Plain
	}
	return None
}

func kindWithParameter(word string) Kind {
	switch word {
	case "time":
		return Time
	case "enum":
		return Enum
	case "unordered":
		return Unordered
	case "opaque":
		return Opaque
	}
	return None
}

// Check reports what is wrong with a declaration.
func (t Type) Check() error {
	if len(t) > MaxBytes || !utf8.ValidString(string(t)) {
		return fmt.Errorf("a type is UTF-8 of at most %d bytes", MaxBytes)
	}
	scalar := t.Element()
	kind, parameter := scalar.Kind(), strings.Contains(string(scalar), "(")
	switch {
	case kind == None, kind == List, t.Kind() == Plain, parameter && !strings.HasSuffix(string(scalar), ")"):
		return fmt.Errorf("%.64q is no SQL type", t)
	case kind == Enum:
		return scalar.checkLabels()
	case parameter && (kind == Time || kind == TimeOfDay):
		if p := scalar.parameter(); len(p) != 1 || p[0] < '0' || p[0] > '0'+microDigits {
			return fmt.Errorf("%.64s: a time has 0 to %d digits after the point", t, microDigits)
		}
	}
	return nil
}

func (t Type) checkLabels() error {
	var labels []string
	seen := map[string]bool{}
	for label := range t.Labels() {
		if seen[label] {
			return fmt.Errorf("an enum has the label %.64q twice", label)
		}
		labels, seen[label] = append(labels, label), true
	}
	if t.parameter() == "" || EnumOf(labels) != t {
		return errors.New(`an enum has labels, as in enum(low|high), in which a backslash escapes only | and \`)
	}
	return nil
}

// Element returns the type of a list's elements. Any other type is returned as it is.
func (t Type) Element() Type { return Type(strings.TrimSuffix(string(t), "[]")) }

// Name returns what messages call the type. A long one is cut.
func (t Type) Name() string {
	const maxRunes = 80
	name := string(t)
	if e := t.Element(); e.Kind() == Opaque || e.Kind() == Unordered {
		name = e.parameter() + name[len(e):]
	}
	if utf8.RuneCountInString(name) > maxRunes {
		return fmt.Sprintf("%.*s…", maxRunes, name)
	}
	return name
}

// Ordered reports whether the grid can order values of the type as SQL does.
func (t Type) Ordered() bool {
	k := t.Kind()
	return k != Unordered && k != Opaque && k != Document && k != List
}

// Comparable reports whether the grid can tell which values of the type are equal in SQL.
func (t Type) Comparable() bool { return t.Element().Kind() != Opaque }

// Converts reports whether Stored may change or refuse a value.
func (t Type) Converts() bool {
	k := t.Element().Kind()
	return k >= Date && k <= Enum
}

func (t Type) parameter() string {
	_, rest, _ := strings.Cut(string(t), "(")
	return strings.TrimSuffix(rest, ")")
}

// digits returns the length of the fraction of a second that a Time or a TimeOfDay keeps.
func (t Type) digits() int {
	if p := t.parameter(); p != "" {
		return int(p[0] - '0')
	}
	return microDigits
}

// Labels yields the labels of an enum in their order. It allocates only for those with escapes.
func (t Type) Labels() iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest, more := t.parameter(), true; more; {
			var label string
			if label, rest, more = cutLabel(rest); !yield(label) {
				return
			}
		}
	}
}

func cutLabel(text string) (label, rest string, more bool) {
	if label, rest, more = strings.Cut(text, "|"); strings.IndexByte(label, '\\') < 0 {
		return label, rest, more
	}
	var b []byte
	for i := 0; i < len(text); i++ {
		if text[i] == '|' {
			return string(b), text[i+1:], true
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		b = append(b, text[i])
	}
	return string(b), "", false
}

// Rank returns the position of a MessagePack value among the labels of an enum, or -1 if it is none of them.
func (t Type) Rank(value []byte) int {
	text, _, err := msgp.ReadString(value)
	if err != nil {
		return -1
	}
	rank := 0
	for label := range t.Labels() {
		if label == string(text) {
			return rank
		}
		rank++
	}
	return -1
}

// AppendSortKey appends what msgp.Compare orders in place of a value of an enum: the rank of a label, and anything
// else as it is. So null comes first, and text that is no label last.
func (t Type) AppendSortKey(dst, value []byte) []byte {
	if rank := t.Rank(value); rank >= 0 {
		return msgp.AppendInt(dst, int64(rank))
	}
	return append(dst, value...)
}

// Compare orders two values of an enum as their sort keys.
func (t Type) Compare(a, b []byte) int {
	var x, y [16]byte
	return msgp.Compare(t.AppendSortKey(x[:0], a), t.AppendSortKey(y[:0], b))
}
