package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// In a table that the grid owns, a write that leaves out a column with a default keeps its value, or gets the default. Apply
// does that for the commit. A transaction does the same for what it reads of its own writes.

// completedWrite returns a value with the fields that it leaves out, as far as the transaction knows the entry.
func (x *txEntry) completedWrite(def *space.Definition, value []byte) []byte {
	if def.Source.Columns == (columnrule.Table{}) {
		return value
	}
	if !x.looked && !x.written {
		x.incomplete = def
		return value
	}
	return def.Completed(x.fields(), value)
}

// completeOwnWrite reads the stored entry for a write that was buffered without it, if that lacks a column with a default.
func (tx *Tx) completeOwnWrite(x *txEntry) error {
	def, own := x.incomplete, x.entry
	if x.incomplete = nil; x.looked || x.fields() == nil || !def.Source.Columns.LacksComputed(own.Value) {
		return nil
	}
	x.written, x.present = false, false
	err := tx.source.fetch(x, false)
	if err == nil {
		x.storedFields = x.fields()
		own.Value = def.Completed(x.storedFields, own.Value)
	}
	x.entry, x.written, x.present = own, true, true
	return err
}

// withCurrentDefaults returns the definition for mutations of a value. A remote handle learns of a new default only after some
// seconds, and would meanwhile add to an absent field as if it were zero. So it asks before it builds on one without a known default.
func (tx *Tx) withCurrentDefaults(def *space.Definition, value []byte, ms []space.Mutation) (*space.Definition, error) {
	s := tx.source.asGrid()
	if def.Source.Number == 0 || s == nil || s.g.node != nil || !slices.ContainsFunc(ms, func(m space.Mutation) bool { return startsFromNothing(def, value, &m) }) {
		return def, nil
	}
	if err := s.g.router.Agree(tx.ctx); err != nil {
		return nil, err
	}
	return s.definition(def.Name)
}

// startsFromNothing reports whether a mutation builds on a field that neither the value nor the definition has.
func startsFromNothing(def *space.Definition, value []byte, m *space.Mutation) bool {
	if _, present := msgp.Field(value, m.Field); present || len(m.Path) == 0 && (m.Code == space.MutSet || m.Code == space.MutUnset) {
		return false
	}
	return !slices.ContainsFunc(def.Source.Columns.List(), func(c columnrule.Column) bool { return c.Field == m.Field && c.Rules&columnrule.Computed != 0 })
}
