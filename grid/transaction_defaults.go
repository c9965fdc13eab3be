package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// withDefaults returns the value of an entry, with the constant defaults that mutations build on. A partition fills
// them in only at the commit, so a value that the transaction has written may lack them. If the write replaces a stored
// entry, the field gets the stored value instead, and without that it stays absent.
func (tx *Tx) withDefaults(def *space.Definition, x *txEntry, ms []space.Mutation) (value []byte, err error) {
	value = x.entry.Value
	if !x.written || x.entry.Kind != Fields {
		return value, nil
	}
	lacking := slices.DeleteFunc(def.Source.Columns.List(), func(c space.Column) bool {
		_, given := msgp.Field(value, c.Field)
		return given || c.Default == nil || !slices.ContainsFunc(ms, func(m space.Mutation) bool { return m.Field == c.Field })
	})
	var stored []byte
	if len(lacking) > 0 && !x.looked {
		if stored, err = tx.storedValue(x); err != nil {
			return nil, err
		}
	}
	for _, c := range lacking {
		fill := c.Default
		if x.stored && x.place.Deleted == 0 {
			fill, _ = msgp.Field(stored, c.Field)
		}
		if fill == nil {
			continue
		}
		if value, err = msgp.SetField(nil, value, c.Field, fill); err != nil {
			return nil, &space.Error{Code: space.CodeTooLarge, Detail: "the entry with the default of " + c.Field + ": " + err.Error()}
		}
	}
	return value, nil
}

// storedValue reads an entry that the transaction has written without reading it, and keeps that write. It returns nil if
// there is no such entry.
func (tx *Tx) storedValue(x *txEntry) (stored []byte, err error) {
	written := x.entry
	x.entry, x.present, x.written = Entry{Key: written.Key}, false, false
	if err = tx.source.fetch(x, false); x.entry.Kind == Fields {
		stored = x.entry.Value
	}
	x.entry, x.present, x.written = written, true, true
	return stored, err
}
