package sqlrule

import (
	"bytes"
	"cmp"
	"crypto/md5" //nolint:gosec // it is the function of SQL
	"encoding/hex"
	"errors"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

var errOperand = errors.New("a value is of another type")

// function is one that an expression can call. Unless it is lazy or takesNull, a null among its arguments is its result.
type function struct {
	arity     int // 0: any
	apply     func(args []any) (any, error)
	takesNull bool
	lazy      func(args []*node, r *row) (any, error)
	// prepare parses the last argument, which is a constant string.
	prepare func(text string) (any, error)
}

var functions = map[string]function{
	// These read a field or a constant as a type. The results for dates and times are sort keys.
	"bool":    reader(func(v []byte) (any, error) { return boolOf(v) }),
	"int":     reader(func(v []byte) (any, error) { return integerOf(v) }),
	"numeric": reader(func(v []byte) (any, error) { return numericOf(v) }),
	"float4":  reader(func(v []byte) (any, error) { return floatOf(v, 32) }),
	"float8":  reader(func(v []byte) (any, error) { return floatOf(v, 64) }),
	"text": reader(func(v []byte) (any, error) {
		text, err := textOf(v)
		return string(text), err
	}),
	"bytea": reader(func(v []byte) (any, error) {
		raw, _ := stringOrBytes(v)
		return string(raw), checkBytes(nil, v)
	}),
	"date":      reader(dateKey),
	"timestamp": reader(timestampKey),

	"and": {lazy: junction(false)}, "or": {lazy: junction(true)}, "not": unary(func(b bool) any { return !b }),
	"case": {lazy: choose}, "coalesce": {lazy: coalesce}, "absent": {arity: 1, lazy: absent},
	"isnull": {arity: 1, takesNull: true, apply: func(args []any) (any, error) { return args[0] == nil, nil }},

	"eq": comparison(0), "ne": comparison(-1, 1), "lt": comparison(-1), "le": comparison(-1, 0), "gt": comparison(1), "ge": comparison(0, 1),
	"distinct": {arity: 2, takesNull: true, apply: distinct},
	"greatest": extreme(1), "least": extreme(-1),

	"add": arithmetic('+'), "sub": arithmetic('-'), "mul": arithmetic('*'), "div": arithmetic('/'), "mod": arithmetic('%'),
	"int2": within(math.MaxInt16), "int4": within(math.MaxInt32),

	"length":  unary(func(s string) any { return int64(utf8.RuneCountInString(s)) }),
	"octets":  unary(func(s string) any { return int64(len(s)) }),
	"md5":     unary(md5Text),
	"btrim":   dyadic(func(s, cut string) any { return strings.Trim(s, cut) }, nil),
	"ltrim":   dyadic(func(s, cut string) any { return strings.TrimLeft(s, cut) }, nil),
	"rtrim":   dyadic(func(s, cut string) any { return strings.TrimRight(s, cut) }, nil),
	"left":    dyadic(left, nil),
	"lower":   dyadic(func(s string, f *folding) any { return f.lower(s) }, func(text string) (any, error) { return parseFolding(text) }),
	"matches": dyadic(func(s string, r *regexp.Regexp) any { return r.MatchString(s) }, func(text string) (any, error) { return regexp.Compile(text) }),

	"typeof":       reader(func(v []byte) (any, error) { return documentType(v) }),
	"cardinality":  reader(cardinality),
	"first_length": reader(firstLength),

	"entry": {takesNull: true, apply: entryBytes}, "longest": reader(longestElement),
}

// reader returns a function of one encoded value. It also takes what a constant or a cast gives it.
func reader(read func(v []byte) (any, error)) function {
	return function{arity: 1, apply: func(args []any) (any, error) { return read(encode(args[0])) }}
}

func encode(value any) []byte {
	switch v := value.(type) {
	case encoded:
		return []byte(v)
	case string:
		return msgp.AppendString(nil, v)
	case int64:
		return msgp.AppendInt(nil, v)
	case bool:
		return msgp.AppendBool(nil, v)
	case decimal.Number:
		return v.AppendValue(nil)
	}
	return msgp.AppendNil(nil)
}

func unary[A any](f func(A) any) function {
	return function{arity: 1, apply: func(args []any) (any, error) {
		if a, ok := args[0].(A); ok {
			return f(a), nil
		}
		return nil, errOperand
	}}
}

func dyadic[B any](f func(string, B) any, prepare func(string) (any, error)) function {
	return function{arity: 2, prepare: prepare, apply: func(args []any) (any, error) {
		a, isText := args[0].(string)
		if b, ok := args[1].(B); ok && isText {
			return f(a, b), nil
		}
		return nil, errOperand
	}}
}

func dateKey(v []byte) (any, error) {
	stored, err := sqltype.Type("date").Constant(v)
	text, _ := stringOrBytes(sqltype.AsDate.Key(nil, stored))
	return string(text), err
}

// timestampKey drops the nanoseconds, as the sink does.
func timestampKey(v []byte) (any, error) {
	if text, _, err := msgp.ReadString(v); err == nil {
		at, ok := sqltype.ParseTimestamp(text)
		if !ok {
			at, ok = sqltype.ParseZonedTime(text)
		}
		if ok {
			v = msgp.AppendTime(nil, at)
		}
	}
	key, _, err := msgp.ReadBytes(sqltype.AsTimestamp.Key(nil, sqltype.InMicroseconds(v)))
	if err != nil {
		return nil, errTime
	}
	return string(key), nil
}

// junction returns AND or OR, which ends at the first operand that has the deciding value.
func junction(deciding bool) func([]*node, *row) (any, error) {
	return func(args []*node, r *row) (any, error) {
		var result any = !deciding
		for _, arg := range args {
			switch v, err := arg.eval(r); {
			case err != nil, v == any(deciding):
				return v, err
			case v == nil:
				result = nil
			}
		}
		return result, nil
	}
}

// choose takes pairs of a condition and a result, and then the result for none.
func choose(args []*node, r *row) (any, error) {
	for ; len(args) > 2; args = args[2:] {
		if v, err := args[0].eval(r); err != nil {
			return nil, err
		} else if v == any(true) {
			return args[1].eval(r)
		}
	}
	return args[0].eval(r)
}

func coalesce(args []*node, r *row) (v any, err error) {
	for i := 0; i < len(args) && v == nil && err == nil; i++ {
		v, err = args[i].eval(r)
	}
	return v, err
}

// absent tells a field that the database has yet to fill in from one that is null.
func absent(args []*node, r *row) (any, error) {
	if args[0].field == 0 {
		return nil, errOperand
	}
	_, present := msgp.Field(r.fields, r.names[args[0].field-1])
	return !present, nil
}

func comparison(accepted ...int) function {
	return function{arity: 2, apply: func(args []any) (any, error) {
		order, err := compare(args[0], args[1])
		return slices.Contains(accepted, order), err
	}}
}

func distinct(args []any) (any, error) {
	if args[0] == nil || args[1] == nil {
		return (args[0] == nil) != (args[1] == nil), nil
	}
	order, err := compare(args[0], args[1])
	return order != 0, err
}

func extreme(wanted int) function {
	return function{takesNull: true, apply: func(args []any) (best any, err error) {
		for _, v := range args {
			order := wanted
			if best != nil && v != nil {
				if order, err = compare(v, best); err != nil {
					return nil, err
				}
			}
			if v != nil && order == wanted {
				best = v
			}
		}
		return best, nil
	}}
}

// compare orders two values of one type. As in PostgreSQL, NaN equals itself and is above all other numbers.
func compare(a, b any) (order int, err error) {
	var ok bool
	switch x := a.(type) {
	case int64:
		y, same := b.(int64)
		order, ok = cmp.Compare(x, y), same
	case string:
		y, same := b.(string)
		order, ok = cmp.Compare(x, y), same
	case float64:
		y, same := b.(float64)
		order, ok = cmp.Compare(-y, -x), same // Go has NaN below all
	case decimal.Number:
		y, same := b.(decimal.Number)
		order, ok = x.Compare(y), same
	case bool:
		y, same := b.(bool)
		order, ok = bytes.Compare(encode(x), encode(y)), same
	}
	if !ok {
		return 0, errOperand
	}
	return order, nil
}

func md5Text(s string) any {
	sum := md5.Sum([]byte(s)) //nolint:gosec // it is the function of SQL
	return hex.EncodeToString(sum[:])
}

func left(s string, n int64) any {
	runes := []rune(s)
	if n < 0 {
		n += int64(len(runes))
	}
	return string(runes[:max(0, min(n, int64(len(runes))))])
}

func cardinality(v []byte) (any, error) {
	a, err := arrayOf(v)
	return int64(a.count), err
}

// firstLength is array_length for the first dimension, which an empty array lacks.
func firstLength(v []byte) (any, error) {
	a, err := arrayOf(v)
	if a.count == 0 {
		return nil, err
	}
	return int64(a.lengths[0]), err
}
