package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// In a table that the grid owns, a write that leaves out a column with a default keeps its value, or gets the default. Apply
// does that for the commit. A transaction does the same for what it reads of its own writes.

// completedWrite returns a value with the fields that it leaves out, as far as the transaction knows the entry.
func (x *txEntry) completedWrite(def *space.Definition, value []byte) []byte {
	if private.Space.ColumnRules(&def.Source) == (columnrule.Table{}) {
		return value
	}
	if !x.looked && !x.written {
		x.incomplete = def
		return value
	}
	return private.Space.Completed(def, x.fields(), value)
}

// completeOwnWrite reads the stored entry for a write that was buffered without it, if that lacks a column with a default.
func (tx *Tx) completeOwnWrite(x *txEntry) error {
	def, own := x.incomplete, x.entry
	x.incomplete = nil
	if x.looked || x.fields() == nil || !private.Space.ColumnRules(&def.Source).LacksComputed(own.Value) {
		return nil
	}
	x.written, x.present = false, false
	err := tx.source.fetch(x, false)
	if err == nil {
		x.storedFields = x.fields()
		own.Value = private.Space.Completed(def, x.storedFields, own.Value)
	}
	x.entry, x.written, x.present = own, true, true
	return err
}

// withCurrentDefaults returns def, or fetches it again if a default that def lacks would change a write, which depends reports.
// A remote handle learns of a new default only after some seconds. Meanwhile it would add to an absent field as if it were zero,
// or discard the transaction's earlier write of a field that a later one leaves out.
func (tx *Tx) withCurrentDefaults(def *space.Definition, depends func() bool) (*space.Definition, error) {
	s := tx.source.asGrid()
	if def.Source.Number == 0 || s == nil || s.g.node != nil || !depends() {
		return def, nil
	}
	if err := s.g.router.Agree(tx.ctx); err != nil {
		return nil, err
	}
	return s.definition(def.Name)
}

// dropsOwnField reports whether a value lacks a field that the transaction has written, and that has no known default.
func (x *txEntry) dropsOwnField(def *space.Definition, value []byte) bool {
	if !x.written {
		return false
	}
	for name := range msgp.EachField(x.fields()) {
		if _, given := msgp.Field(value, string(name)); !given && !isComputed(def, string(name)) {
			return true
		}
	}
	return false
}

// mutationsNeedDefaults reports whether the result of mutations would differ if a field had a default that def lacks.
func (x *txEntry) mutationsNeedDefaults(def *space.Definition, ms []space.Mutation) bool {
	return slices.ContainsFunc(ms, func(m space.Mutation) bool {
		_, present := msgp.Field(x.fields(), m.Field)
		switch whole := len(m.Path) == 0; {
		case whole && m.Code == space.MutSet, isComputed(def, m.Field):
			return false
		case whole && m.Code == space.MutUnset:
			return x.written && present
		}
		return !present
	})
}

func isComputed(def *space.Definition, field string) bool {
	columns := private.Space.ColumnRules(&def.Source).List()
	return slices.ContainsFunc(columns, func(c columnrule.Column) bool { return c.Field == field && c.Rules&columnrule.Computed != 0 })
}
