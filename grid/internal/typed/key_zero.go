package typed

import (
	"fmt"
	"reflect"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A zero in a key column that has a default asks for that default. If it were stored, every new entry would replace the last.

// zeroKey is what a write does about the key fields that are zero. The zero value stores them.
type zeroKey struct {
	drawn reflect.Value
	// ifSequence says that the zero is stored after all if the table has no sequence.
	ifSequence bool
	refused    string // the name of a field whose default the grid cannot draw
}

// zeroKeyOf judges the key fields of v in a space, whose definition may be nil. One field at most is drawn.
func (l *Layout) zeroKeyOf(current *space.Definition, v any) (z zeroKey) {
	for _, k := range l.keys {
		f := reflect.ValueOf(v).Elem().Field(k.index)
		if !f.IsZero() || l.Plan.ReadAsZero(v, k.name) {
			continue
		}
		integer, auto, rule := f.CanInt() || f.CanUint(), k.index == l.auto, keyRuleOf(current, k.name)
		drawable := auto && !integer || integer && (rule == columnrule.KeySequence || auto && rule == columnrule.NoKeyDefault)
		switch {
		case drawable && !z.drawn.IsValid():
			z.drawn = f
		case drawable, rule != columnrule.NoKeyDefault:
			return zeroKey{refused: k.name}
		case integer && l.auto < 0 && k.index == l.key && writesTable(current) && current.Key == l.keyName:
			z.drawn, z.ifSequence = f, true
		}
	}
	return z
}

func writesTable(def *space.Definition) bool {
	return def != nil && def.Source.Number != 0 && !def.Source.ReadOnly
}

func keyRuleOf(def *space.Definition, field string) columnrule.KeyRule {
	if !writesTable(def) {
		return columnrule.NoKeyDefault
	}
	return private.Space.ColumnRules(&def.Source).KeyRule(field)
}

func (l *Layout) errZeroKey(field string) error {
	return private.Space.Unfit(&space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("the key field %q of %s is zero, and its column has a default that the grid does not draw", field, l.GoType),
		Hint: "nothing was written; give it a value. If zero is meant, use Update or IfPresent for an entry that exists, and Change with OrCreate for a new one",
	})
}
