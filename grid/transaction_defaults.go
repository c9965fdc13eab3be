package grid

import "github.com/spacegrid/spacegrid/grid/space"

// In a table that the grid owns, a write that leaves out a column with a default keeps its value, or gets the default. Apply
// does that for the commit. A transaction does the same for what it reads of its own writes.

// completedWrite returns a value with the fields that it leaves out, as far as the transaction knows the entry.
func (x *txEntry) completedWrite(def *space.Definition, value []byte) []byte {
	if def.Source.Columns == (space.Columns{}) {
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
	if x.incomplete = nil; x.looked || x.fields() == nil || !def.LacksComputed(own.Value) {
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
