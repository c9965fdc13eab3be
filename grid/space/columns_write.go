package space

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A client's write follows Source.columns, so that its entry has what the row will have. The sink leaves a column
// with a default alone if the entry lacks its field. So an insert gets the default, and an update keeps the value.

const awaitedHint = "nothing was written; try again in a moment (spacegrid reader status shows what the reader waits for)"

// columnRules is the decoded Source.columns of a space. In its methods, before is nil for a new entry.
type columnRules []columnrule.Column

// completed returns a value with the fields that it leaves out: those of the value before, or else the constant
// defaults. A value that would become too large or too deep stays as it is.
func (rules columnRules) completed(before, value []byte) []byte {
	whole := value
	for i := range rules {
		c := &rules[i]
		if _, given := msgp.Field(value, c.Field); given {
			continue
		}
		fill := c.Default
		if before != nil {
			fill, _ = msgp.Field(before, c.Field)
		}
		if fill == nil {
			continue
		}
		var err error
		if whole, err = msgp.SetField(nil, whole, c.Field, fill); err != nil || len(whole) > MaxValueBytes {
			return value
		}
	}
	return whole
}

// refuseChange returns the error for a completed value that changes a stale or renamed column, or nil.
func (rules columnRules) refuseChange(d *Definition, key, before, value []byte) *Error {
	for i := range rules {
		c := &rules[i]
		if c.Rules&(columnrule.Stale|columnrule.Renamed) == 0 {
			continue
		}
		old, _ := msgp.Field(before, c.Field)
		switch now, given := msgp.Field(value, c.Field); {
		case !given || bytes.Equal(old, now):
		case c.Rules&columnrule.Stale != 0:
			return fieldError(CodeLoading, d, key, c.Field, "is being read from the table again, because its column has changed")
		case msgp.KindOf(now) != msgp.Nil || old != nil:
			return fieldError(CodeInvalid, d, key, c.Field, "has no column, because that was renamed to "+c.NewName)
		}
	}
	return nil
}

// refuseMutations returns the error for mutations that build on a value which only the database has, or nil.
func (rules columnRules) refuseMutations(d *Definition, key, before []byte, ms []Mutation) *Error {
	for i := range rules {
		c := &rules[i]
		first := slices.IndexFunc(ms, func(m Mutation) bool { return m.Field == c.Field })
		if first < 0 || len(ms[first].Path) == 0 && (ms[first].Code == MutSet || ms[first].Code == MutUnset) {
			continue
		}
		switch _, known := msgp.Field(before, c.Field); {
		case before == nil && c.Rules&columnrule.Drawn != 0:
			return fieldError(CodeInvalid, d, key, c.Field, "gets its default from the database, so a new entry can only set it")
		case before != nil && !known && c.Rules&columnrule.Computed != 0:
			return fieldError(CodeLoading, d, key, c.Field, "has not come back from the database yet")
		}
	}
	return nil
}

func fieldError(code Code, d *Definition, key []byte, field, problem string) *Error {
	return explainedError(code, fmt.Sprintf("space %q: entry %q: field %s %s", d.Name, key, field, problem))
}

// mutate is the function [Mutate] for an entry of this space. It also follows the defaults of a reader's table: a
// nil value starts with the constant ones, and a field that has yet to come back fails with CodeLoading.
func (d *Definition) mutate(key []byte, kind Kind, value []byte, ms []Mutation) ([]byte, error) {
	rules := columnRules(d.Source.columns.List())
	if rules == nil || kind != KindFields {
		return Mutate(kind, value, ms)
	}
	if err := rules.refuseMutations(d, key, value, ms); err != nil {
		return nil, err
	}
	if value == nil {
		value = rules.completed(nil, emptyValue(kind))
	}
	changed, err := Mutate(kind, value, ms)
	if err != nil {
		return nil, err
	}
	return rules.completed(value, changed), nil
}

// completed returns the value that an entry of a reader's table gets from a write: with the defaults and computed columns
// that it leaves out. before is nil for a new entry.
func (d *Definition) completed(before, value []byte) []byte {
	return columnRules(d.Source.columns.List()).completed(before, value)
}

// mutateEntry is prepared.mutate for an entry of a space. If the entry does not exist, its value is the empty one.
func (p *Partition) mutateEntry(sp *entries, e *Entry, exists bool, ms []Mutation) ([]byte, int, Code) {
	if sp.columns == nil || e.Kind != KindFields {
		return p.prep.mutate(p.Level(), e.Kind, e.Value, ms)
	}
	before, start := e.Value, e.Value
	if !exists {
		before, start = nil, sp.columns.completed(nil, e.Value)
	}
	if err := sp.columns.refuseMutations(&sp.def, e.Key, before, ms); err != nil {
		return nil, 0, p.explain(err)
	}
	changed, count, code := p.prep.mutate(p.Level(), e.Kind, start, ms)
	if code != OK {
		return nil, 0, code
	}
	changed = sp.columns.completed(start, changed)
	if err := sp.columns.refuseChange(&sp.def, e.Key, before, changed); err != nil {
		return nil, 0, p.explain(err)
	}
	return changed, count, OK
}

// writtenValue returns the value that an OpWrite gives an effect, in a space with columnRules.
func (p *Partition) writtenValue(e *effect, o *Op) ([]byte, Code) {
	if o.Kind != KindFields {
		return o.Value, OK
	}
	before := e.valueBefore(o.Place.Deleted != 0)
	value := o.Value
	// A plain write needs no look-up, so its key may have a row whose values the defaults must not replace.
	if e.exists || e.dirty || !e.space.def.Source.OnMiss || !o.plain() {
		value = e.space.columns.completed(before, value)
	}
	if err := e.space.columns.refuseChange(&e.space.def, o.Key, before, value); err != nil {
		return nil, p.explain(err)
	}
	return value, OK
}

// valueBefore returns the fields that a write replaces, or nil if it makes a new row. deleted says that its
// transaction has deleted the entry first.
func (e *effect) valueBefore(deleted bool) []byte {
	if !e.exists || deleted || e.entry.Kind != KindFields {
		return nil
	}
	return e.entry.Value
}

// completeStep completes a value that is installed without an operation, as the steps of a transaction are.
func (e *effect) completeStep(value []byte) []byte {
	if !e.exists && e.space.def.Source.OnMiss {
		return value
	}
	if e.defaulted == nil { // a change has noted them before it filled them in
		e.noteDefaults(value, nil)
	}
	return e.space.columns.completed(e.valueBefore(e.place.Deleted != 0), value)
}
