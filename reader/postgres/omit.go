package postgres

import (
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

func (t *tableConfig) omits(column string) bool { return slices.Contains(t.Omit, column) }

// withoutOmitted returns the columns to map, given those that the settings list. Nil stands for all, in both.
func (t *tableConfig) withoutOmitted(described *pgtable.Table, listed []string) []string {
	if len(t.Omit) == 0 {
		return listed
	}
	for i, all := 0, listed == nil; all && i < len(described.Columns); i++ {
		listed = append(listed, described.Columns[i].Name)
	}
	return slices.DeleteFunc(listed, t.omits)
}

// checkOmitted lists the columns that cannot be omitted. A name without a column is refused only when it is new, so that a
// typo loads no secret, and dropping the column does no harm. previous may be nil.
func (t *table) checkOmitted(previous *config) error {
	var p problems
	for _, name := range t.Omit {
		switch {
		case slices.Contains(t.keyColumns(), name):
			p.addf("omit lists %s, which is in the key of %s", name, t)
		case t.codec.Table.Column(name) != nil:
		case previous == nil || !slices.ContainsFunc(previous.Tables, func(old tableConfig) bool { return old.Space == t.Space && old.omits(name) }):
			p.addf("omit lists %s, which is no column of %s", name, t)
		}
	}
	return p.err()
}
