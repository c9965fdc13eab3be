package typed

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// merged returns fresh, the encoding of v, merged with the fields that v was read from: stored, or else those that it
// remembers. Without either it is fresh. current may be nil.
func (c *Codec) merged(current *space.Definition, v any, stored, fresh []byte) (_ []byte, err error) {
	copied := false
	if stored == nil && v != nil {
		stored = c.Plan.ReadFrom(v)
		copied = stored != nil && slices.ContainsFunc(c.keys, func(k keyField) bool { return !c.Plan.Unchanged(stored, fresh, k.name) })
	}
	switch {
	case stored == nil:
		return fresh, nil
	case current == nil || current.Source.Number == 0:
		return c.Plan.Merge(stored, fresh)
	case v != nil && !copied: // in the copy of a row, a cleared field asks for the default
		// A write that leaves out a column with a default keeps its value, so the merge has to see what the field has now.
		for _, column := range private.Space.ColumnRules(&current.Source).List() {
			if fresh, err = c.Plan.WithOmitted(v, stored, fresh, column.Field); err != nil {
				return nil, err
			}
		}
	}
	return c.Plan.MergeRow(stored, fresh)
}

// unmarshal fills v from the fields of an entry, and reports the fields that it leaves at zero because they cannot hold their value.
func (c *Codec) unmarshal(fields []byte, v any) error {
	unfit, err := c.Plan.UnmarshalEntry(fields, v)
	if unfit != nil && c.columns != nil && c.columns.Unfit != nil && !c.columns.warnedOfUnfit.Swap(true) {
		c.columns.Unfit(unfit)
	}
	return err
}
