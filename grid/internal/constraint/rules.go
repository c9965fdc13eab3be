package constraint

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// hashBytes is the length of a value's hash in the key of its reservation. Two values with one hash would count as equal.
const hashBytes = 18

// maxTagBytes is the longest routing value that fits into the key of a reservation, beside the space's ID and the hash.
const maxTagBytes = space.MaxKeyBytes - 64

// conditions are the parsed conditions of a space's constraints, with what they were made from.
type conditions struct {
	of      space.Definition // only its fields, constraints and source
	checks  func(spaceName string, key, before, fields []byte) *space.Error
	partial map[string]uniqueCondition // by the name of a unique constraint
	// unreadable is set instead if this program cannot parse one. A client does not validate them when it gets a definition.
	unreadable error
}

// parsed caches conditions by the name of their space, because every write needs them.
var parsed sync.Map

func conditionsOf(def *space.Definition) *conditions {
	if found, ok := parsed.Load(def.Name); ok && found.(*conditions).fit(def) {
		return found.(*conditions)
	}
	if err := private.Space.ValidateConditions(def); err != nil {
		return &conditions{unreadable: fmt.Errorf("grid: nothing was written, because this program cannot check a constraint (upgrade it): %w", err)}
	}
	c := &conditions{of: def.Clone(), checks: private.Space.EntryChecks(def), partial: map[string]uniqueCondition{}}
	for i := range def.Constraints {
		if u := &def.Constraints[i]; isPartial(*u) {
			c.partial[u.Name] = parseUnique(def, u)
		}
	}
	parsed.Store(def.Name, c)
	return c
}

func (c *conditions) fit(def *space.Definition) bool {
	return slices.EqualFunc(c.of.Constraints, def.Constraints, func(a, b space.Constraint) bool {
		return a.Name == b.Name && a.Kind == b.Kind && a.Condition == b.Condition && a.Length == b.Length && slices.Equal(a.Fields, b.Fields)
	}) && slices.Equal(c.of.Fields, def.Fields) && c.of.Source == def.Source
}

// CheckEntry returns the error for the first constraint about one entry that the given fields break, or nil. before has
// the fields that they replace, or is nil. It matters only if DependsOnBefore.
func CheckEntry(def *space.Definition, key, before, fields []byte) error {
	if len(def.Constraints) == 0 && !DependsOnBefore(def) {
		return nil
	}
	c := conditionsOf(def)
	if c.unreadable != nil {
		return c.unreadable
	}
	if err := c.checks(def.Name, key, before, fields); err != nil {
		return err
	}
	return nil
}

// DependsOnBefore reports whether CheckEntry may pass fields only because of those that they replace: a counter on its way back
// to a bound, or a value that the table holds already.
func DependsOnBefore(def *space.Definition) bool {
	return !private.Space.Counters(&def.Source).IsZero() || !private.Space.Rules(&def.Source).IsZero()
}

// Reservation returns the key of the reservation that an entry needs for a unique constraint. It is nil if the entry
// needs none: fields is nil, does not match the condition, or has a null.
func Reservation(def *space.Definition, u *space.Constraint, fields []byte) []byte {
	values := comparedValues(def, u, fields)
	if values == nil {
		return nil
	}
	return reservationOf(def, u, values)
}

// reservationOf returns the key for values in the order of u.Fields. It begins with the space's ID and a colon, which tells
// whose rights apply to it. In a routed table, a routing value among them follows as the {tag}, so the reservation shares the
// partition of its holder.
func reservationOf(def *space.Definition, u *space.Constraint, values [][]byte) []byte {
	text := binary.AppendUvarint(make([]byte, 0, 128), uint64(len(u.Name)))
	text = append(text, u.Name...)
	for i, v := range values {
		text = append(text, normalized(def, u.Fields[i], v)...)
	}
	sum := sha256.Sum256(text)
	key := append(strconv.AppendUint(make([]byte, 0, 40), uint64(def.ID), 10), ':')
	return base64.RawURLEncoding.AppendEncode(appendTag(key, def, u, values), sum[:hashBytes])
}

// appendTag appends the {tag} of a reservation, if it has one.
func appendTag(key []byte, def *space.Definition, u *space.Constraint, values [][]byte) []byte {
	at := slices.Index(u.Fields, def.Routing)
	if at < 0 || !private.Space.IsRoutedTable(def) {
		return key
	}
	tag, _ := compositekey.Part(normalized(def, def.Routing, values[at]))
	if len(tag) == 0 || len(tag) > maxTagBytes {
		return key
	}
	return append(append(append(key, '{'), tag...), '}')
}

// valuesOf returns the named top-level fields, with null for an absent one, and whether none is null.
func valuesOf(fields []byte, names []string) (values [][]byte, complete bool) {
	values, complete = make([][]byte, len(names)), true
	for i, name := range names {
		v, ok := msgp.Field(fields, name)
		if !ok || msgp.KindOf(v) == msgp.Nil {
			v, complete = msgp.AppendNil(nil), false
		}
		values[i] = v
	}
	return values, complete
}

// normalized returns one encoding for all values that are equal in a field: 1 and 1.0, the decimals 1.5 and 1.50, or
// the times of one microsecond in a table.
func normalized(def *space.Definition, name string, v []byte) []byte {
	path := pathOf(name)
	if slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Type == predicate.Decimal && f.Path == path }) {
		return decimal.Key(nil, v)
	}
	if def.Source.Number != 0 {
		v = sqltype.InMicroseconds(v)
	}
	if msgp.KindOf(v) == msgp.Float {
		if f, _, err := msgp.ReadFloat(v); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<63 {
			return msgp.AppendInt(nil, int64(f))
		}
	}
	return v
}

// pathOf writes the name of a field as a path.
func pathOf(name string) string {
	if !strings.ContainsAny(name, `."`) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// having returns the condition that the named fields have the given values, and that an entry falls under the unique
// constraint u, unless that is nil.
func having(def *space.Definition, u *space.Constraint, names []string, values [][]byte) ([]byte, error) {
	tests := make([]*predicate.Predicate, len(names))
	for i, name := range names {
		var err error
		if tests[i], err = equalTo(name, values[i]); err != nil {
			return nil, err
		}
	}
	return allOf(def, uniqueConditionOf(def, u).filter, tests)
}

func equalTo(name string, v []byte) (*predicate.Predicate, error) {
	switch value, err := msgp.Decode(v); {
	case err != nil:
		return nil, err
	case value == nil:
		return predicate.IsNull(pathOf(name))
	default:
		return predicate.Eq(pathOf(name), value)
	}
}

// allOf returns the encoded conjunction of tests and of a filter, which may be nil.
func allOf(def *space.Definition, filter *predicate.Predicate, tests []*predicate.Predicate) ([]byte, error) {
	if filter != nil {
		tests = append(tests, filter)
	}
	all, err := predicate.And(tests...)
	if err == nil {
		all, err = private.Space.Unmarked(def).BindCondition(all)
	}
	if err != nil {
		return nil, err
	}
	return all.Append(nil), nil
}

func isPartial(c space.Constraint) bool { return c.Kind == space.Unique && c.Condition != "" }
