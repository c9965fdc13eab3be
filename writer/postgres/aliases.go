package postgres

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// In a reader's table, a column whose name is an alias in its space takes the field of the stored name. The catalog is read
// before any space is known by its number, so a session that finds a layout with other names starts over.

// field returns the top-level field that a column of a reader's table takes.
func (c *layoutColumn) field() string {
	if len(c.path) == 0 {
		return c.name
	}
	return c.path[0]
}

// fieldOfColumn is layoutColumn.field by the name of the column.
func (x *existingTable) fieldOfColumn(name string) string { return cmp.Or(x.aliased[name], name) }

// bindAliases notes the columns of a table, and those of them whose fields have other names.
func (x *existingTable) bindAliases(t *pgtable.Table) {
	x.columnNames, x.aliased = make([]string, len(t.Columns)), nil
	for i := range t.Columns {
		x.columnNames[i] = t.Columns[i].Name
	}
	if x.space != nil {
		x.aliased = declared.AliasedColumns(x.space, x.columnNames)
	}
}

// followsAliases reports whether a layout has the names that a definition gives. If not, the next one will.
func (w *Writer) followsAliases(l *layout, def *space.Definition) bool {
	x := l.existing
	aliased := declared.AliasedColumns(def, x.columnNames)
	if !slices.ContainsFunc(x.columnNames, func(name string) bool { return aliased[name] != x.aliased[name] }) {
		return true
	}
	w.aliased.Store(x.mapping.Space, def)
	return false
}

// aliasedSpace returns the definition that followsAliases has last kept for a space, or nil.
func (w *Writer) aliasedSpace(name string) *space.Definition {
	if def, ok := w.aliased.Load(name); ok {
		return def.(*space.Definition)
	}
	return nil
}
