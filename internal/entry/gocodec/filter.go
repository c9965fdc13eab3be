package gocodec

import (
	"reflect"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// numberHint is the advice for a number that is stored as bytes or text.
const numberHint = "give the field the tag option number or decimal, and write its entries again"

// Compared returns the stored values that stand for an argument where a filter applies op to the field at
// a path; the form that the type writes comes first. op is as in predicate.Rewrite. It fails with
// CodeInvalid if the stored form would give a wrong answer, such as an order of decimals by their bytes.
func (p *Plan) Compared(path []string, op string, a Argument) ([][]byte, error) {
	field, _, _ := p.at(path)
	if field != nil && op == "contains" {
		if op = "="; field.kind == kindSlice || field.kind == kindArray {
			field = field.elem.direct()
		}
	}
	if field == nil {
		return [][]byte{a.Value}, nil
	}
	values, failed := field.compared(op, a)
	if failed != nil {
		return nil, invalid(failed.hint, "%s", failed.detail).under(path).err()
	}
	return values, nil
}

func (p *Plan) compared(op string, a Argument) ([][]byte, *fieldFailure) {
	rawBytes := a.Literal() && msgp.KindOf(a.Value) == msgp.Bytes
	switch {
	case p.form == Nullable:
		if a.plan != nil && a.plan.goType == p.goType {
			value, failed := p.convert(a)
			return [][]byte{value}, failed
		}
		return p.listed[0].plan.direct().compared(op, a)
	case p.free():
		return [][]byte{a.formFor(p)}, nil
	case p.form == Decimal:
		return [][]byte{a.ForDecimal()}, nil
	case p.structural():
		return p.comparedByKind(op, a)
	case rawBytes && p.form == Default:
		return [][]byte{a.Value}, nil // the caller knows the stored form
	case op == "+" && p.form != Number && p.form != JSON, (op == "<" || op == "+") && !p.ordered():
		return nil, p.notNumber()
	case a.Value == nil:
		return nil, nil
	case op == "prefix":
		return p.prefixes(a)
	case p.numeric && p.form == Default && p.writes == byBinary:
		return nil, p.notNumber() // 1.5 and 1.50 may have different bytes
	}
	value, failed := p.convert(a)
	switch stored := msgp.KindOf(a.Value); {
	case p.form == Number && a.Literal() && (stored == msgp.Int || stored == msgp.Float) && (failed != nil || op != "="):
		return [][]byte{a.Value}, nil // a number that the type cannot hold still compares
	case failed != nil:
		return nil, failed
	}
	return p.otherForms(op, value), nil
}

// otherForms adds to a stored value the forms in which other writers may have stored it: its text, from
// JSON, and its bytes, from before the field had the option text.
func (p *Plan) otherForms(op string, value []byte) [][]byte {
	values := [][]byte{value}
	v := reflect.New(p.goType).Elem()
	if !p.hasText || p.form != Default && p.form != Text {
		return values
	}
	if _, failed := p.read(value, v); failed != nil {
		return values
	}
	if text, err := TextOf(v); err == nil {
		values = appendDistinct(values, msgp.AppendString(nil, text))
	}
	if op == "=" && p.writes != byKind {
		if untagged, err := marshalBy(p.writes, v); err == nil && msgp.IsCanonical(untagged) {
			values = appendDistinct(values, untagged)
		}
	}
	return values
}

func (p *Plan) prefixes(a Argument) ([][]byte, *fieldFailure) {
	text, _, _ := readText(a.Value, msgp.KindOf(a.Value))
	switch {
	case p.form == Text, p.form == JSON, p.form == Date:
		return [][]byte{msgp.AppendString(nil, text)}, nil
	case p.form == Default && p.writes == byText:
		return [][]byte{msgp.AppendBytes(nil, text), msgp.AppendString(nil, text)}, nil
	}
	return nil, invalid("give the field the tag option text, and write its entries again", "%s is not stored as text, so it has no prefix", p.goType)
}

// comparedByKind is compared for a type without a marshaler. What does not suit the field is left for
// the check of the whole filter.
func (p *Plan) comparedByKind(op string, a Argument) ([][]byte, *fieldFailure) {
	value := a.formFor(p)
	switch {
	case op == "=" && p.Converts():
		if converted, failed := p.convert(a); failed == nil {
			value = converted
		}
	case p.numberKind() && a.text != nil && !p.admits(msgp.KindOf(value)):
		text, _, _ := msgp.ReadString(a.text)
		if value = numberOf(text); value == nil {
			return nil, invalid("round it to 15 digits", "the %s %.48s cannot be compared exactly with %s", a.plan.goType, text, p.goType)
		}
		if converted, failed := p.convert(a); failed == nil && op == "=" {
			return appendDistinct([][]byte{value}, converted), nil // a template tells 12 from 12.0
		}
	}
	return [][]byte{value}, nil
}

// ordered reports whether stored values sort as the Go values do, as far as that is known: numbers
// that are stored as bytes or text do not.
func (p *Plan) ordered() bool {
	switch {
	case p.structural(), p.free(), p.form == Number, p.form == Decimal, p.form == Nullable:
		return true
	case p.form == JSON:
		var zero []byte
		_ = guarded(func() error { // without its JSON nothing speaks against an order
			zero, _ = p.marshaled(reflect.New(p.goType).Elem())
			return nil
		})
		text, _, err := msgp.ReadString(zero)
		return err != nil || numberOf(text) == nil
	}
	return !p.numeric && !p.numberKind()
}

func (p *Plan) notNumber() *fieldFailure {
	hint := numberHint
	if !p.numeric {
		hint = "use a field of a plain number type"
	}
	return invalid(hint, "%s is not stored as a number, so the grid cannot compare it or compute with it", p.goType)
}

// Untyped returns the stored values that may stand for the argument in a field whose Go type is not
// known; Value comes first. It fails with CodeInvalid where the choice would be a guess.
func (a Argument) Untyped(path []string, op string) ([][]byte, error) {
	switch {
	case a.hasStruct && a.text != nil && (op != "=" || a.plan.numeric):
		return nil, invalid("use the Space of its struct type, or pass a number or a string",
			"the stored form of %s depends on the tags of a struct", a.plan.goType).under(path).err()
	case op == "=" || op == "contains":
		return appendDistinct([][]byte{a.Value}, a.own, a.text), nil
	}
	return [][]byte{a.Value}, nil
}
