package declared

import (
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// NeedsID reports whether a write that names no key should get one from the sequence of the space's table: the
// grid owns the table, the key field may be an integer, and the value lacks it or has null there. Whether the table
// has a sequence is known only when an id is drawn. A write that needs an existing entry gets none.
func NeedsID(def *space.Definition, op *space.Op) bool {
	if def.Source.Number == 0 || def.Source.ReadOnly || def.Key == "" || op.Kind != space.KindFields || op.Mode == space.ModeUpdate || op.Match != 0 {
		return false
	}
	if slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == def.Key && !admits(f.Type, msgp.AppendInt(nil, 1)) }) {
		return false
	}
	if def.Routing != "" && def.Routing != def.Key && private.Space.ColumnRules(&def.Source).KeyRule(def.Key) != columnrule.KeySequence {
		return false // a sequence would be that of the routing column
	}
	v, ok := msgp.Field(op.Value, def.Key)
	return !ok || msgp.KindOf(v) == msgp.Nil
}

// SetID gives a write a drawn id as its key. The write becomes an insert, because somebody may have chosen that key
// without the sequence. Conform fills in the key field.
func SetID(def *space.Definition, op *space.Op, id int64) {
	key := strconv.AppendInt(nil, id, 10)
	if def.Routing == def.Key {
		key = withTag(key, key)
	} else {
		key = Route(def, key, op.Value)
	}
	op.Key, op.Mode = key, space.ModeInsert
}
