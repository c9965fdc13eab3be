package typed

import (
	"reflect"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// zeroField is a field with the tag option orzero. Filters treat it as zero where an entry lacks it, as a
// read does.
type zeroField struct {
	field *layoutField
	path  string // as in a predicate
	value []byte // the stored form of the zero value
}

type zeroFields []zeroField

// encodeZeros fills in the values of l.zeros, which needs l.Plan.
func (l *Layout) encodeZeros() error {
	for i := range l.zeros {
		z := &l.zeros[i]
		steps, err := predicate.SplitPath(z.path)
		if err != nil {
			return z.field.refuse("rename it", "%v", err)
		}
		zero, err := gocodec.NewArgument(reflect.Zero(z.field.f.Type).Interface())
		if err != nil {
			return err
		}
		forms, err := l.Plan.Compared(steps, "=", zero)
		if err != nil {
			return err
		}
		if z.value = forms[0]; slices.Contains([]msgp.Kind{msgp.Nil, msgp.Array, msgp.Map}, msgp.KindOf(z.value)) {
			return z.field.refuse("it is for booleans, numbers, text and times; use `is null` for others", "the option orzero does not apply to %s", z.field.f.Type)
		}
	}
	return nil
}

// has reports whether an absent field at a path counts as a value.
func (zs zeroFields) has(path string, value []byte) bool {
	return slices.ContainsFunc(zs, func(z zeroField) bool { return z.path == path && msgp.Compare(z.value, value) == 0 })
}

// apply returns the condition that takes the absent fields as zero.
func (zs zeroFields) apply(c Condition) Condition {
	for _, z := range zs {
		if c.p != nil && c.err == nil {
			c.p, c.err = c.p.Default(z.path, z.value)
		}
	}
	return c
}
