package lua

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Value is a Lua value: nil, [Bool], [Number], [String], *[Table], *[Function] or cjson.null. Go's ==
// is Lua's raw equality.
type Value interface{ typeName() string }

// Bool is a Lua boolean.
type Bool bool

// Number is a Lua number.
type Number float64

// String is a Lua string. It may hold any bytes.
type String string

// Function is a closure of a script, or a function written in Go.
type Function struct {
	native   Native
	proto    *prototype
	upvalues []*cell
}

// Native is a function that scripts can call. It must neither modify nor keep args, but may return a part of it.
type Native func(s *State, args []Value) []Value

// NewFunction returns f as a value.
func NewFunction(f Native) *Function { return &Function{native: f} }

// jsonNull is cjson.null.
type jsonNull struct{}

// cell holds a local variable that a closure has captured. It replaces the value in the variable's
// slot, and scripts never see it.
type cell struct{ value Value }

func (Bool) typeName() string      { return "boolean" }
func (Number) typeName() string    { return "number" }
func (String) typeName() string    { return "string" }
func (*Table) typeName() string    { return "table" }
func (*Function) typeName() string { return "function" }
func (jsonNull) typeName() string  { return "userdata" }
func (*cell) typeName() string     { return "upvalue" }

func typeOf(v Value) string {
	if v == nil {
		return "nil"
	}
	return v.typeName()
}

func truthy(v Value) bool {
	if b, ok := v.(Bool); ok {
		return bool(b)
	}
	return v != nil
}

// at returns values[i], or nil if there are fewer.
func at(values []Value, i int) Value {
	if i < len(values) {
		return values[i]
	}
	return nil
}

// Text returns a string, or a number converted to a string. ok is false for any other value.
func Text(v Value) (text string, ok bool) {
	switch v := v.(type) {
	case String:
		return string(v), true
	case Number:
		return v.Format(14), true
	}
	return "", false
}

// Describe returns what tostring returns for a value without a metatable.
func Describe(v Value) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case Bool:
		return strconv.FormatBool(bool(v))
	case jsonNull:
		return "userdata: (nil)"
	case *Table, *Function:
		return fmt.Sprintf("%s: %p", v.typeName(), v)
	}
	text, _ := Text(v)
	return text
}

// Format returns n with at most the given number of significant digits, like C's %g.
func (n Number) Format(digits int) string {
	var room [32]byte
	return string(n.Append(room[:0], digits))
}

// Append appends what [Number.Format] returns.
func (n Number) Append(dst []byte, digits int) []byte {
	switch f := float64(n); {
	case f != 0 && math.Abs(f) < 1e14 && f == math.Trunc(f) && digits >= 14:
		return strconv.AppendInt(dst, int64(f), 10)
	case isFinite(f):
		return strconv.AppendFloat(dst, f, 'g', digits, 64)
	case math.Signbit(f):
		dst = append(dst, '-')
	}
	if math.IsNaN(float64(n)) {
		return append(dst, "nan"...)
	}
	return append(dst, "inf"...)
}

// smallIntegers are boxed once, because converting a Number to a Value allocates.
var smallIntegers = func() (values [256]Value) {
	for i := range values {
		values[i] = Number(i)
	}
	return values
}()

// Integer returns n as a value.
func Integer[T int | int64](n T) Value {
	if n >= 0 && n < T(len(smallIntegers)) {
		return smallIntegers[n]
	}
	return Number(n)
}

// boxed returns n as a value.
func boxed(n Number) Value {
	if n >= 1 && n < Number(len(smallIntegers)) && n == Number(int(n)) {
		return smallIntegers[int(n)]
	}
	return n
}

// Int truncates n. A number out of range becomes the smallest integer on every architecture, as it
// does in Redis on amd64.
func (n Number) Int() int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

func isFinite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

const whitespace = " \t\n\v\f\r"

// parseNumber accepts what C's strtod accepts, with white space around it.
func parseNumber(text string) (Number, bool) {
	text = strings.Trim(text, whitespace)
	if text == "" || strings.Contains(text, "_") {
		return 0, false
	}
	if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
		text += "p0"
	}
	if strings.EqualFold(text, "-nan") {
		return Number(math.Copysign(math.NaN(), -1)), true
	}
	f, err := strconv.ParseFloat(text, 64)
	return Number(f), err == nil || errors.Is(err, strconv.ErrRange)
}
