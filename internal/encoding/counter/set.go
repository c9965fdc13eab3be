package counter

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Limits of one table. They keep a set within about a quarter of a space's definition.
const (
	maxCounters = 16
	maxSetBytes = 1024
)

// separator ends each name and each bound in the encoding, and an empty name ends the counters. No name of PostgreSQL has it.
const separator = "\x00"

// Set has the counters of one table, and their bounds. It is kept encoded, so that it is immutable and comparable. The zero
// value has none.
type Set struct{ encoded string }

// NewSet checks a declaration as far as that needs no catalog. The error lists all problems.
func NewSet(counters, bounds []string) (Set, error) {
	if len(counters)+len(bounds) == 0 {
		return Set{}, nil
	}
	var problems []error
	for i, name := range counters {
		if name == "" || strings.Contains(name, separator) || slices.Contains(counters[:i], name) {
			problems = append(problems, fmt.Errorf("the counter %q is no name of a column, or is listed twice", name))
		}
	}
	for _, text := range bounds {
		_, err := ParseBound(text, counters)
		if err == nil && strings.Contains(text, separator) {
			err = fmt.Errorf("the bound %q has a NUL character", text)
		}
		problems = append(problems, err)
	}
	s := Set{strings.Join(slices.Concat(counters, []string{""}, bounds), separator) + separator}
	if len(counters) > maxCounters || len(s.encoded) > maxSetBytes {
		problems = append(problems, fmt.Errorf("a table has at most %d counters, whose names and bounds take at most %d bytes", maxCounters, maxSetBytes))
	}
	if err := errors.Join(problems...); err != nil {
		return Set{}, err
	}
	return s, nil
}

// Decode returns the set whose [Set.Encoded] is b, and false if b is empty or malformed.
func Decode(b []byte) (Set, bool) {
	s, err := NewSet(Set{string(b)}.lists())
	return s, err == nil && len(b) > 0 && s.encoded == string(b)
}

// Encoded returns the encoding, which is empty for the zero value.
func (s Set) Encoded() string { return s.encoded }

// IsZero reports whether the table has no counters.
func (s Set) IsZero() bool { return s.encoded == "" }

// Counters returns the names of the columns, or nil. The caller may keep the slice.
func (s Set) Counters() []string {
	counters, _ := s.lists()
	return counters
}

// Bounds parses the bounds, so keep the result.
func (s Set) Bounds() (bounds []Bound) {
	counters, texts := s.lists()
	for _, text := range texts {
		b, _ := ParseBound(text, counters) // NewSet has parsed it
		bounds = append(bounds, b)
	}
	return bounds
}

func (s Set) lists() (counters, bounds []string) {
	parts := strings.Split(strings.TrimSuffix(s.encoded, separator), separator)
	end := slices.Index(parts, "")
	if end <= 0 {
		return nil, nil
	}
	return parts[:end:end], parts[end+1:]
}
