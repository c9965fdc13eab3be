package space

import (
	"encoding/binary"
	"fmt"
)

// MaxLimitsBytes bounds the encoded limits that [NewLimits] makes, and those of a table below level 25.
const MaxLimitsBytes = 3 << 10

// fieldLimits is the numbered field of a definition that has Source.Limits.
const fieldLimits = 41

// LimitRule is a set of rules that the values of a field follow.
type LimitRule uint8

// The rules of a Limit. Those about numbers and text also apply to the elements of a list, and ignore null.
const (
	LimitNotNull  LimitRule = 1 << iota // the field is not null
	LimitRequired                       // the field is not absent
	LimitRange                          // a number lies within Min and Max
	LimitFloat32                        // a number neither overflows a float of 32 bits nor becomes zero in it
	LimitText                           // text has no NUL, and at most Max characters unless that is 0
	LimitPadded                         // trailing blanks do not count for LimitText
	limitNamed                          // a violation is a *ConstraintError; it needs LevelConstraints

	allLimitRules = limitNamed<<1 - 1
)

// Limit says what the column behind a top-level field can hold.
type Limit struct {
	Field    string // a name, not a path
	Rules    LimitRule
	Min, Max int64
}

// Limits are the limits of a space's fields. They are kept encoded, so that they are immutable and a Source
// stays comparable. The zero value has none. Any other needs LevelOrdered.
type Limits struct{ encoded string }

// NewLimits returns the given limits without those that have no rules. It fails with CodeInvalid for an unknown
// rule, and if they take more than MaxLimitsBytes.
func NewLimits(list []Limit) (Limits, error) { return newLimits(list, MaxLimitsBytes) }

// maxLimitsBytes leaves room for the other numbered fields of a definition at a level.
func maxLimitsBytes(level Level) int {
	if level < levelWide {
		return MaxLimitsBytes
	}
	return MaxWideBytes / 2
}

func newLimits(list []Limit, maxBytes int) (Limits, error) {
	var b []byte
	for _, l := range list {
		if l.Rules > allLimitRules {
			return Limits{}, &Error{Code: CodeInvalid, Detail: fmt.Sprintf("field %s has an unknown limit", l.Field)}
		}
		if l.Rules != 0 {
			b = append(appendString(b, l.Field), byte(l.Rules))
			b = binary.AppendVarint(binary.AppendVarint(b, l.Min), l.Max)
		}
	}
	if len(b) > maxBytes {
		return Limits{}, &Error{Code: CodeInvalid, Detail: fmt.Sprintf("the limits of the fields take %d bytes, and a space has room for %d", len(b), maxBytes)}
	}
	return Limits{encoded: string(b)}, nil
}

// List returns the limits, or nil if there are none. The caller may keep the slice.
func (l Limits) List() []Limit {
	if l.encoded == "" {
		return nil
	}
	return decodeLimits(&decoder{b: []byte(l.encoded)})
}

// GobEncode implements gob.GobEncoder, so that a Definition stays encodable.
func (l Limits) GobEncode() ([]byte, error) { return []byte(l.encoded), nil }

// GobDecode implements gob.GobDecoder. It fails with a *CorruptError if b is malformed.
func (l *Limits) GobDecode(b []byte) error {
	from := decoder{b: b}
	if *l = readLimits(&from); from.failed {
		*l = Limits{}
		return &CorruptError{What: "limits of a space"}
	}
	return nil
}

func decodeLimits(from *decoder) (list []Limit) {
	for len(from.b) > 0 {
		l := Limit{Field: from.string(), Rules: LimitRule(from.u8()), Min: from.varint(), Max: from.varint()}
		if l.Rules > allLimitRules {
			from.fail()
		}
		list = append(list, l)
	}
	return list
}

// appendLimits appends the numbered field for limits, if there are any.
func appendLimits(dst []byte, l Limits) []byte {
	if l.encoded == "" {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldLimits), l.encoded)
}

// readLimits reads the value of that field.
func readLimits(from *decoder) Limits {
	l := Limits{encoded: string(from.b)}
	decodeLimits(from)
	return l
}
