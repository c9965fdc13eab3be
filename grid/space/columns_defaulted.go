package space

import (
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A key without an entry may still have a row, as after an expiry, and only the sink can tell. So from LevelSharedTables on,
// the change that creates an entry names the fields that got their defaults.

// maxDefaultedBytes limits those names, which share MaxExtraBytes with a mark and its note. Beyond it, the change has their positions.
const maxDefaultedBytes = 512

// noteDefaults records which constant defaults a new entry gets, because neither value nor a mutation sets their fields.
// It must precede the write.
func (e *effect) noteDefaults(value []byte, ms []Mutation) {
	if e.space.columns == nil || e.exists || e.existed {
		return
	}
	var names []string
	for i := range e.space.columns {
		c := &e.space.columns[i]
		_, given := msgp.Field(value, c.Field)
		set := slices.ContainsFunc(ms, func(m Mutation) bool { return m.Field == c.Field && m.Code == MutSet && len(m.Path) == 0 })
		if c.Default != nil && !given && !set {
			names = append(names, c.Field)
		}
	}
	if e.defaulted = nil; names != nil {
		e.defaulted = &defaultedFields{names}
	}
}

// defaultedFields is behind a pointer, which keeps an effect small.
type defaultedFields struct{ names []string }

// appendDefaulted appends the numbered field for the defaults that a new entry has got.
func (e *effect) appendDefaulted(extra []byte, level Level) []byte {
	if e.defaulted == nil || !e.exists || level < LevelSharedTables {
		return extra
	}
	names := slices.DeleteFunc(slices.Clone(e.defaulted.names), func(name string) bool {
		_, filled := msgp.Field(e.entry.Value, name)
		return !filled
	})
	if len(names) == 0 {
		return extra
	}
	named := order.AppendDefaulted(extra, names)
	if len(named) > maxDefaultedBytes && level >= levelWide {
		return order.AppendDefaultedPositions(extra, names, e.entry.Value)
	}
	return named
}
