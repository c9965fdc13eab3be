package pgexpr

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The types that need rules of their own, as format_type prints them.
const (
	typeUnknown     = "unknown" // of a string before its cast
	typeBoolean     = "boolean"
	typeInteger     = "integer"
	typeBigint      = "bigint"
	typeNumeric     = "numeric"
	typeText        = "text"
	typeVarchar     = "character varying"
	typeDate        = "date"
	typeTimestamp   = "timestamp without time zone"
	typeTimestamptz = "timestamp with time zone"
	arraySuffix     = "[]"
)

// maxLength is the greatest length that a pattern of the filter language can test.
const maxLength = 254

var (
	// greatest has the greatest value of each integer type.
	greatest = map[string]int64{"smallint": math.MaxInt16, typeInteger: math.MaxInt32, typeBigint: math.MaxInt64}
	// layouts has the form in which the constants of each type of time are printed.
	layouts = map[string]string{typeDate: time.DateOnly, typeTimestamp: time.DateTime, typeTimestamptz: time.DateTime + "-07"}
	digits  = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
)

// form says what a value is made of.
type form uint8

const (
	formField form = iota
	formConstant
	formArray  // of constants
	formLength // of the field in text
	formComputed
)

// value is a translated part of an expression.
type value struct {
	form     form
	typ      string
	text     string // in the filter language; the content of a string of typeUnknown
	column   Column // of a field
	elements []value
	// guards are conditions that are false if computing the value overflows.
	guards []string
}

func condition(text string, guards []string) value {
	return value{form: formComputed, typ: typeBoolean, text: "(" + text + ")", guards: guards}
}

// combine makes a condition of others, which PostgreSQL may evaluate only in part.
func combine(format string, parts ...value) (value, error) {
	texts := make([]any, len(parts))
	for i := range parts {
		if len(parts[i].guards) > 0 {
			return value{}, errOverflow
		}
		texts[i] = parts[i].text
	}
	return condition(fmt.Sprintf(format, texts...), nil), nil
}

// number returns a constant without a cast, which is an integer unless it has a point.
func number(text string) (value, error) {
	if strings.Contains(text, ".") {
		return constant(text, typeNumeric)
	}
	return constant(text, typeInteger)
}

// constant returns a string as a value of a type.
func constant(text, typ string) (value, error) {
	v := value{form: formConstant, typ: typ, text: quote(text, "'")}
	var err error
	switch {
	case greatest[typ] != 0:
		v.text = text
		_, err = strconv.ParseInt(text, 10, 64)
	case typ == typeNumeric && !digits.MatchString(text), strings.HasSuffix(typ, arraySuffix), typ == typeBoolean:
		err = errors.ErrUnsupported
	case typ == typeNumeric:
		v.text = "decimal " + v.text
	case layouts[typ] != "":
		var at time.Time
		if at, err = time.Parse(layouts[typ], text); typ != typeDate {
			v.text = "ts " + quote(at.Format(time.RFC3339Nano), "'")
		}
	}
	if err != nil {
		return v, fmt.Errorf("it has the constant %.40q of type %s", text, typ)
	}
	return v, nil
}

func isText(typ string) bool { return typ == typeText || typ == typeVarchar }

// cast allows only the casts that change no value.
func (v value) cast(typ string) (value, error) {
	switch {
	case v.form == formConstant && v.typ == typeUnknown:
		return constant(v.text, typ)
	case v.form == formArray && strings.HasSuffix(typ, arraySuffix):
		return v.castElements(typ)
	case v.form == formConstant && greatest[v.typ] != 0 && typ == typeNumeric:
		return constant(v.text, typ)
	case v.typ == typ, isText(v.typ) && isText(typ), greatest[v.typ] != 0 && (greatest[typ] > greatest[v.typ] || typ == typeNumeric):
		v.typ = typ
		return v, nil
	}
	return v, fmt.Errorf("it converts %s to %s", v.typ, typ)
}

func (v value) castElements(typ string) (value, error) {
	list := value{form: formArray, typ: typ}
	for _, e := range v.elements {
		e, err := e.cast(strings.TrimSuffix(typ, arraySuffix))
		if err != nil {
			return list, err
		}
		list.elements = append(list.elements, e)
	}
	return list, nil
}

func (v value) mustBe(typ string) error {
	if v.typ != typ {
		return fmt.Errorf("it has %s where %s should be", v.typ, typ)
	}
	return v.checkComparable()
}

func (v value) checkComparable() error {
	switch {
	case v.form == formField && !v.column.Comparable:
		return fmt.Errorf("the grid does not compare column %s as PostgreSQL does", v.column.Field)
	case v.form == formArray, v.form == formLength, v.typ == typeUnknown:
		return errors.New("it uses a list, a length or a string in a way that no filter can")
	}
	return nil
}

// term returns the text of a value in a comparison. A decimal is stored as text, so its field must be read as a number.
func (v value) term() string {
	if v.form == formField && v.typ == typeNumeric {
		return "decimal(" + v.text + ")"
	}
	return v.text
}

func (v value) length() (value, error) {
	if v.form != formField {
		return v, errors.New("it takes the length of more than a column")
	}
	return value{form: formLength, typ: typeInteger, text: v.text}, v.mustBe(typeText)
}

// checkEquality fails unless the grid knows when two values are equal.
func checkEquality(a, b value) error {
	switch {
	case a.form == formConstant && b.form == formConstant:
		return errors.New("it compares two constants")
	case a.typ != b.typ && (greatest[a.typ] == 0 || greatest[b.typ] == 0):
		return fmt.Errorf("it compares %s with %s", a.typ, b.typ)
	case a.checkComparable() != nil:
		return a.checkComparable()
	}
	return b.checkComparable()
}

func (v value) checkOrder() error {
	switch {
	case greatest[v.typ] != 0, v.typ == typeNumeric, layouts[v.typ] != "":
	case v.typ != typeText:
		return fmt.Errorf("it depends on the order of %s", v.typ)
	case v.form == formField && !v.column.ByteOrder:
		return fmt.Errorf("it depends on the collation of column %s", v.column.Field)
	}
	return nil
}

func compare(a value, op string, b value) (value, error) {
	if a.form == formLength && b.form == formConstant && b.typ == typeInteger {
		return compareLength(a, op, b)
	}
	err := checkEquality(a, b)
	for _, v := range []value{a, b} {
		if err == nil && op != "=" && op != "<>" {
			err = v.checkOrder()
		}
	}
	switch {
	case err != nil:
		return a, err
	case a.typ != typeBoolean, a.form != formComputed && b.form != formComputed:
		return condition(a.term()+" "+op+" "+b.term(), slices.Concat(a.guards, b.guards)), nil
	case op == "=":
		return combine("%s and %s or not %[1]s and not %[2]s", a, b)
	}
	return combine("%s and not %s or not %[1]s and %[2]s", a, b)
}

// compareLength tests a length by a pattern, in which _ is one character.
func compareLength(field value, op string, limit value) (value, error) {
	n, err := strconv.Atoi(limit.text)
	if err != nil || n < 0 || n > maxLength {
		return field, fmt.Errorf("it tests for a length outside 0 to %d", maxLength)
	}
	test := map[string]string{
		"=": "like '%s'", "<>": "not like '%s'", ">=": "like '%s%%'", "<": "not like '%s%%'", ">": "like '%s_%%'", "<=": "not like '%s_%%'",
	}[op]
	return condition(field.text+" "+fmt.Sprintf(test, strings.Repeat("_", n)), nil), nil
}

func membership(v value, op string, list value) (value, error) {
	if list.form != formArray || v.form != formField {
		return v, errors.New("it uses ANY or ALL with more than a column and a list of constants")
	}
	var terms []string
	for _, e := range list.elements {
		if err := checkEquality(v, e); err != nil {
			return v, err
		}
		terms = append(terms, e.term())
	}
	return condition(v.term()+map[string]string{"=": " in (", "<>": " not in ("}[op]+strings.Join(terms, ", ")+")", nil), nil
}

func match(v value, op string, pattern value) (value, error) {
	if v.form != formField || pattern.form != formConstant || pattern.typ != typeText {
		return v, errors.New("it uses LIKE with more than a column and a constant")
	}
	return condition(v.text+map[string]string{"~~": " like ", "!~~": " not like "}[op]+pattern.text, nil), v.mustBe(typeText)
}

// compute takes only integers: a filter's computation with the NaN of a numeric is null. The guard compares decimals, which
// do not overflow.
func compute(a value, op string, b value) (value, error) {
	if greatest[a.typ] == 0 || greatest[b.typ] == 0 {
		return a, fmt.Errorf("it computes with %s and %s", a.typ, b.typ)
	}
	v := value{form: formComputed, typ: a.typ, text: "(" + a.text + " " + op + " " + b.text + ")"}
	if greatest[b.typ] > greatest[a.typ] {
		v.typ = b.typ
	}
	guard := "%s between %d and %d"
	if v.typ == typeBigint {
		guard = "%s between decimal '%d' and decimal '%d'"
	}
	v.guards = slices.Concat(a.guards, b.guards, []string{fmt.Sprintf(guard, v.text, -greatest[v.typ]-1, greatest[v.typ])})
	return v, checkEquality(a, b)
}
