package declared

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Decimal returns the field to which steps lead, if it is a decimal. def may be nil.
func Decimal(def *space.Definition, steps []string) (space.Field, bool) {
	for i := 0; def != nil && i < len(def.Fields); i++ {
		if f := def.Fields[i]; f.Type == predicate.Decimal && slices.Equal(stepsOf(f.Path), steps) {
			return f, true
		}
	}
	return space.Field{}, false
}

// DecimalAt reports whether Decimal finds a field.
func DecimalAt(def *space.Definition, steps []string) bool {
	_, ok := Decimal(def, steps)
	return ok
}

// MutatesDecimal reports whether the target of a mutation is a decimal field. def may be nil.
func MutatesDecimal(def *space.Definition, m *space.Mutation) bool {
	return def != nil && def.HasDecimals() && DecimalAt(def, Target(m))
}

// Target returns the steps to what a mutation changes.
func Target(m *space.Mutation) []string { return append([]string{m.Field}, m.Path...) }

// FromJSON is msgp.FromJSON for the value at the given steps of an entry, or for a whole entry without
// steps. A number in a decimal field becomes the text of its digits, and never a float. def may be nil.
func FromJSON(def *space.Definition, text []byte, at ...string) ([]byte, error) {
	if def == nil || !def.HasDecimals() {
		return msgp.FromJSON(nil, text)
	}
	return msgp.FromJSONWithDigits(nil, text, func(steps []string, _ []byte) bool {
		return DecimalAt(def, append(slices.Clip(at), steps...))
	})
}

// conformDecimals is Conform for decimal fields and SQL types.
func conformDecimals(def *space.Definition, op *space.Op) error {
	for i := range op.Mutations {
		if m := &op.Mutations[i]; m.Code == space.MutAddDecimal && !MutatesDecimal(def, m) {
			path := strings.Join(Target(m), ".")
			return refuse(def, fmt.Sprintf("nothing was changed; declare it: spacegrid space alter %s --field %s:decimal --rewrite", def.Name, path),
				"a decimal cannot be added to field %s, which is not declared as one", path)
		}
	}
	if !def.HasDecimals() && !private.Space.HasSQLTypes(def) && !private.Space.HasColumns(def) {
		return nil
	}
	_, err := def.ConformDecimals(op)
	return err
}

// Explain adds the key and the fields to the error of an operation whose arithmetic on decimals may have
// caused it. A partition answers only with a code. Any other error is returned as it is.
func Explain(op *space.Op, err error) error {
	if err == nil {
		return nil
	}
	var paths []string
	for i := range op.Mutations {
		if m := &op.Mutations[i]; m.Code >= space.MutAddDecimal && m.Code <= space.MutHighestDecimal {
			paths = append(paths, strings.Join(Target(m), "."))
		}
	}
	refused, ok := errors.AsType[*space.Error](err)
	if !ok || refused.Detail != "" || paths == nil {
		return err
	}
	entry := "a matching entry"
	if len(op.Key) > 0 {
		entry = fmt.Sprintf("entry %q", op.Key)
	}
	what := fmt.Sprintf("%s: the decimal field %s", entry, strings.Join(slices.Compact(paths), " or "))
	if len(paths) < len(op.Mutations) {
		what += ", or another changed field,"
	}
	hint := cmp.Or(refused.Hint, "nothing was changed; set the field to a number")
	switch refused.Code {
	case space.CodeRange:
		if slices.ContainsFunc(op.Mutations, func(m space.Mutation) bool { return m.Min != nil || m.Max != nil }) {
			what += " would leave its bounds, or the digits of its type"
			break
		}
		what += " would have more digits than its type allows"
		hint = "nothing was changed; widen the type, or if the stored value has too many places, run space alter with --rewrite --round"
	case space.CodeWrongKind:
		what += " holds NaN, an infinity or no number"
	default:
		return err
	}
	return &space.Error{Code: refused.Code, Detail: what, Hint: hint}
}

// AtLevel returns the declarations that a grid at a level accepts: below space.LevelDecimal, decimals are of the
// type any, and below space.LevelConstraints there are no SQL types, nor marks of columns below space.LevelColumns.
// It is for declarations that were derived rather than asked for, which must not keep a table from loading.
func AtLevel(fields []space.Field, level space.Level) []space.Field {
	fields = SQLAtLevel(fields, level)
	for i, f := range fields {
		if f.Type == predicate.Decimal && level < space.LevelDecimal {
			fields[i] = space.Field{Path: f.Path}
		}
	}
	return fields
}
