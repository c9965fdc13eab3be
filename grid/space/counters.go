package space

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// fieldCounters is the numbered field of a definition that has Source.counters.
const fieldCounters = 58

// appendCounters appends the numbered field for counters, if there are any.
func appendCounters(dst []byte, s counter.Set) []byte {
	if s.IsZero() {
		return dst
	}
	return appendString(binary.AppendUvarint(dst, fieldCounters), s.Encoded())
}

// readCounters reads the value of that field.
func readCounters(from *decoder) counter.Set {
	s, ok := counter.Decode(from.b)
	if !ok {
		from.fail()
	}
	from.b = nil
	return s
}

// counterFields returns the fields that have the counters of a reader's table, or nil.
func (d *Definition) counterFields() []string {
	names := d.Source.counters.Counters()
	for i := range names {
		names[i] = d.storedName(names[i])
	}
	return names
}

// boundCheck is an entryCheck's condition as bounds on counters.
type boundCheck struct {
	bounds []counter.Bound
	// stored has the field of each of their columns.
	stored map[string]string
}

// boundChecks returns a check for each declared bound. It has the name SPACE_COUNTER_bound.
func (d *Definition) boundChecks() (checks entryChecks) {
	for _, b := range d.Source.counters.Bounds() {
		c := Constraint{Name: d.Name + "_" + b.Columns()[0] + "_bound", Kind: Check, Condition: b.Text}
		checks = append(checks, entryCheck{Constraint: c, counted: d.boundCheckOf([]counter.Bound{b})})
	}
	return checks
}

// boundsIn returns the condition of a Check as bounds, or nil if it is about anything else.
func (d *Definition) boundsIn(condition string) *boundCheck {
	if d.Source.counters.IsZero() {
		return nil
	}
	return d.boundCheckOf(counter.BoundsIn(condition, append(d.counterFields(), d.Source.counters.Counters()...)))
}

func (d *Definition) boundCheckOf(bounds []counter.Bound) *boundCheck {
	if bounds == nil {
		return nil
	}
	c := &boundCheck{bounds: bounds, stored: map[string]string{}}
	for i := range bounds {
		for _, name := range bounds[i].Columns() {
			c.stored[name] = d.storedName(name)
		}
	}
	return c
}

// refuses reports whether a write leaves a bound broken and worse than it was. before is nil for a new entry.
func (c *boundCheck) refuses(before, after []byte) bool {
	return slices.ContainsFunc(c.bounds, func(b counter.Bound) bool { return b.Refuses(c.row(before), c.row(after)) })
}

func (c *boundCheck) row(fields []byte) counter.Row {
	if fields == nil {
		return nil
	}
	return func(column string) []byte {
		value, _ := msgp.Field(fields, c.stored[column])
		return value
	}
}
