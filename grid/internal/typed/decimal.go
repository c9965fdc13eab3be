package typed

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// DecimalAddition is the mutation that [AddDecimal] returns. Min and Max set bounds on it.
type DecimalAddition struct{ m Mutation }

// AddDecimal implements grid.AddDecimal.
func AddDecimal(path string, amount any) DecimalAddition {
	m := NewMutation("add", space.MutAddDecimal, path)
	if m.err == nil {
		m.m.Arg, m.err = decimalOf(amount)
	}
	return DecimalAddition{m}
}

// Min makes the addition fail with [ErrRange], without effect, if the sum would be below the bound, which
// may be anything that AddDecimal takes.
func (a DecimalAddition) Min(bound any) DecimalAddition {
	if a.m.err == nil {
		a.m.m.Min, a.m.err = decimalOf(bound)
	}
	return a
}

// Max is Min for a sum above the bound.
func (a DecimalAddition) Max(bound any) DecimalAddition {
	if a.m.err == nil {
		a.m.m.Max, a.m.err = decimalOf(bound)
	}
	return a
}

func (a DecimalAddition) amend(op *space.Op) error { return a.m.amend(op) }
func (a DecimalAddition) asMutation() Mutation     { return a.m }

// decimalOf returns the stored form of a Go value as a decimal.
func decimalOf(v any) ([]byte, error) {
	a, err := gocodec.NewArgument(v)
	if err != nil {
		return nil, err
	}
	n, err := decimal.FromValue(a.ForDecimal())
	if err != nil {
		return nil, fmt.Errorf("%s is no decimal: %w", declared.Excerpt(a.ForDecimal()), err)
	}
	return n.AppendValue(nil), nil
}

// withDigits adds to what a condition parses for an argument the digits that a decimal field compares with.
func withDigits(parsed any, a gocodec.Argument) any {
	if digits := a.Digits(); digits != "" {
		return msgp.Digits{Value: parsed, Text: digits}
	}
	return parsed
}

// BindDecimals makes a filter exact for the decimal fields and the columns of a space, whose definition may be nil. It comes
// before any other binding, which would look at the Go types of those fields, and lose digits.
func BindDecimals(def *space.Definition, f Filter) Filter {
	if def == nil || !def.HasDecimals() && !private.Space.HasColumns(def) {
		return f
	}
	switch f := f.(type) {
	case Condition:
		return f.withDecimals(def)
	case Template:
		return combinedFilter{template: f}.withDecimals(def)
	case combinedFilter:
		return f.withDecimals(def)
	}
	return f
}

func (c Condition) withDecimals(def *space.Definition) Condition {
	if c.err != nil || c.p == nil || def == nil {
		return c
	}
	c.p, c.err = private.Space.BindColumns(def, c.p)
	if c.err == nil && def.HasDecimals() {
		decimals := *def
		if private.Space.HasSQLTypes(def) || private.Space.HasColumns(def) { // SQL types are bound after the arguments
			decimals.Fields = declared.SQLAtLevel(def.Fields, space.LevelDecimal)
		}
		c.p, c.err = decimals.BindCondition(c.p)
	}
	return c
}

// withDecimals moves the decimal fields of the template into the condition.
func (n combinedFilter) withDecimals(def *space.Definition) Filter {
	given := n.template
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if _, ok := def.Decimal(declared.QuotedStep(name)); !ok || n.condition.err != nil {
			continue
		}
		a, err := gocodec.NewArgument(given[name])
		if err != nil || msgp.KindOf(a.ForDecimal()) == msgp.Nil {
			continue // the template reports the error, or demands nil
		}
		p, err := equalsAny([]string{name}, [][]byte{a.ForDecimal()})
		if err == nil && n.condition.p != nil {
			p, err = predicate.And(n.condition.p, p)
		}
		n.condition.p, n.condition.err, n.template = p, err, maps.Clone(n.template)
		delete(n.template, name)
	}
	if n.condition = n.condition.withDecimals(def); len(n.template) == 0 {
		return n.condition
	}
	return n
}

// forDecimal returns the mutation with the digits of its argument, and true, if it changes a decimal field.
func (m Mutation) forDecimal(def *space.Definition) (Mutation, bool) {
	if m.err != nil || !declared.MutatesDecimal(def, &m.m) {
		return m, false
	}
	if m.arg.Value != nil {
		m.m.Arg = m.arg.ForDecimal()
	}
	return m, true
}

// decimal reads the tag option decimal, whose argument is empty or precision:scale.
func (x *layoutField) decimal(argument string) error {
	f := space.Field{Path: strings.TrimSuffix(x.path, x.name) + declared.QuotedStep(x.name), Type: predicate.Decimal}
	if stored, form := gocodec.ForField(x.f).Stored(); stored != predicate.String || form != gocodec.Decimal && form != gocodec.Default {
		return x.refuse("it is for a string, or a type whose MarshalText and UnmarshalText write and read numbers, and excludes the other forms",
			"the option decimal does not apply to %s", x.f.Type)
	}
	if argument != "" {
		left, right, _ := strings.Cut(argument, ":")
		precision, noPrecision := strconv.ParseUint(left, 10, 8)
		scale, noScale := strconv.ParseUint(right, 10, 8)
		if noPrecision != nil || noScale != nil || precision == 0 || precision > space.MaxDecimalDigits || scale > precision {
			return x.refuse(fmt.Sprintf("write decimal=12:2 for 12 digits of which 2 follow the point, with at most %d digits", space.MaxDecimalDigits),
				"%q is not a precision and a scale", argument)
		}
		f.Precision, f.Scale = uint8(precision), uint8(scale)
	}
	x.l.decimals = append(x.l.decimals, f)
	return nil
}

// declaredFields returns what the tags declare: the decimals, and with the option declare all other fields.
func (l *Layout) declaredFields() []space.Field {
	if !l.declare {
		return slices.Clone(l.decimals)
	}
	fields := slices.Clone(l.declared)
	for _, d := range l.decimals {
		if i := slices.IndexFunc(fields, func(f space.Field) bool { return f.Path == d.Path }); i >= 0 {
			fields[i] = d
		}
	}
	return fields
}
