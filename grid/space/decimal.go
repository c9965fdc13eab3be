package space

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

// MaxDecimalDigits is the greatest precision of a decimal field, and the most digits that an addition may yield.
const MaxDecimalDigits = decimal.MaxPrecision

// TypeName returns the field's type as it is written in commands, such as "int", "uuid", "decimal(12,2)" or "any column(real)".
func (f Field) TypeName() string { return f.valueTypeName() + f.mark().Suffix() }

// valueTypeName is TypeName without the mark of a column.
func (f Field) valueTypeName() string {
	if f.hasSQLType() {
		return f.SQL
	}
	if f.Type == predicate.Decimal {
		return f.decimalType().String()
	}
	return f.Type.String()
}

func (f Field) isDecimal() bool { return f.Type == predicate.Decimal }

func (f Field) decimalType() decimal.Type {
	return decimal.Type{Precision: f.Precision, Scale: f.Scale}
}

// HasDecimals reports whether the space declares a decimal field.
func (d *Definition) HasDecimals() bool { return slices.ContainsFunc(d.Fields, Field.isDecimal) }

// Decimal returns the field at a path, if it is declared as a decimal.
func (d *Definition) Decimal(path string) (Field, bool) {
	for _, f := range d.Fields {
		if f.isDecimal() && f.Path == path {
			return f, true
		}
	}
	return Field{}, false
}

func (d *Definition) declaresDecimal(path string) bool {
	_, ok := d.Decimal(path)
	return ok
}

// ListsFields reports whether Fields is the complete list of what filters and indexes may name. Decimals and
// SQL types alone do not make it so, because declaring one must not break the queries on other fields.
func (d *Definition) ListsFields() bool {
	return slices.ContainsFunc(d.Fields, func(f Field) bool { return !f.isNumbered() })
}

// decimalProblem says what is wrong with the declaration of a field as a decimal, or returns "".
func (d *Definition) decimalProblem(f Field) string {
	if !f.isDecimal() {
		if f.Precision != 0 || f.Scale != 0 {
			return "only a decimal has a precision and a scale"
		}
		return ""
	}
	switch {
	case !f.decimalType().Valid():
		return fmt.Sprintf("a decimal has a precision of 1 to %d digits, and a scale of at most its precision", MaxDecimalDigits)
	case !isNormalPath(f.Path):
		return "the path of a decimal has quotes only around names with a dot or a quote"
	case f.Path == quotedStep(d.Key), f.Path == d.Routing, f.Path == d.Group:
		return "the key, routing or group field cannot be a decimal"
	}
	return ""
}

// isNormalPath reports whether a path is written as predicates name it.
func isNormalPath(path string) bool {
	steps, err := predicate.SplitPath(path)
	for i := range steps {
		steps[i] = quotedStep(steps[i])
	}
	return err == nil && strings.Join(steps, ".") == path
}

// Earlier releases refuse a type above predicate.Map, so decimals are encoded in a numbered field of the
// definition. If the space lists its fields, a decimal is listed as predicate.Any, and the numbered field has
// its position, precision and scale. Otherwise the list is empty, and the numbered field has paths for
// positions. Either way an earlier release accepts the same filters and writes as this one.

// listedFields returns the fields as earlier releases see them.
func (d *Definition) listedFields() []Field {
	switch {
	case !d.converts():
		return d.Fields
	case !d.ListsFields():
		return nil
	}
	listed := slices.Clone(d.Fields)
	for i, f := range listed {
		listed[i].SQL, listed[i].Column = "", ""
		if f.isDecimal() {
			listed[i] = Field{Path: f.Path}
		}
	}
	return listed
}

// appendDecimals appends the numbered field for decimals, if there are any.
func (d *Definition) appendDecimals(dst []byte) []byte {
	var b []byte
	listed := d.ListsFields()
	for i, f := range d.Fields {
		switch {
		case !f.isDecimal():
		case listed:
			b = append(binary.AppendUvarint(b, uint64(i)), f.Precision, f.Scale)
		default:
			b = append(appendString(b, f.Path), f.Precision, f.Scale)
		}
	}
	if b == nil {
		return dst
	}
	return appendBytes(binary.AppendUvarint(dst, fieldDecimals), b)
}

// readDecimals reads what appendDecimals wrote, after the listed fields have been read.
// As a method, it would make every package that names a Definition compile the generic types of the engine.
func readDecimals(d *Definition, from *decoder) {
	for listed := len(d.Fields) > 0; len(from.b) > 0; {
		at := uint64(len(d.Fields))
		if listed {
			at = from.uvarint()
		} else if at < MaxWideFields {
			d.Fields = append(d.Fields, Field{Path: from.string()})
		}
		if at >= uint64(len(d.Fields)) || d.Fields[at].Type != predicate.Any {
			from.fail()
			return
		}
		d.Fields[at] = Field{Path: d.Fields[at].Path, Type: predicate.Decimal, Precision: from.u8(), Scale: from.u8()}
	}
}
