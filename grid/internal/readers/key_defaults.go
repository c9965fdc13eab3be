package readers

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
)

// withKeyDefaults adds to the rules of a table those of its key columns, by which typed spaces draw or refuse a zero.
func (t *ownedTable) withKeyDefaults(list []columnrule.Column) []columnrule.Column {
	if t.router.State().Level < space.LevelIndexChecks {
		return list
	}
	for i := range t.record.Table.Columns {
		if c := &t.record.Table.Columns[i]; c.Key != columnrule.NoKeyDefault {
			list = append(list, columnrule.Column{Field: c.Name, Key: c.Key})
		}
	}
	return list
}
