package sqlrule

import (
	"errors"
	"math"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

var errDivision = errors.New("it divides by zero")

// arithmetic returns an operator on two numbers of one type. Only integers are divided.
func arithmetic(op byte) function {
	return function{arity: 2, apply: func(args []any) (any, error) {
		switch a := args[0].(type) {
		case int64:
			if b, ok := args[1].(int64); ok {
				return computeIntegers(a, op, b)
			}
		case float64:
			if b, ok := args[1].(float64); ok {
				return computeFloats(a, op, b)
			}
		case decimal.Number:
			if b, ok := args[1].(decimal.Number); ok {
				return computeNumerics(a, op, b)
			}
		}
		return nil, errOperand
	}}
}

// within returns the cast to a narrower integer type.
func within(greatest int64) function {
	return function{arity: 1, apply: func(args []any) (any, error) {
		if n, ok := args[0].(int64); ok && n <= greatest && n >= -greatest-1 {
			return n, nil
		}
		return nil, errRange
	}}
}

func computeIntegers(a int64, op byte, b int64) (int64, error) {
	var n int64
	var overflows bool
	switch {
	case op == '+':
		n, overflows = a+b, (a+b > a) != (b > 0)
	case op == '-':
		n, overflows = a-b, (a-b < a) != (b > 0)
	case op == '*':
		n, overflows = a*b, a != 0 && (a*b/a != b || a == -1 && b == math.MinInt64)
	case b == 0:
		return 0, errDivision
	case op == '/':
		n, overflows = a/b, a == math.MinInt64 && b == -1
	default:
		n = a % b
	}
	if overflows {
		return 0, errRange
	}
	return n, nil
}

func computeFloats(a float64, op byte, b float64) (float64, error) {
	var f float64
	switch op {
	case '+':
		f = a + b
	case '-':
		f = a - b
	case '*':
		f = a * b
	default:
		return 0, errOperand
	}
	if math.IsInf(f, 0) && !math.IsInf(a, 0) && !math.IsInf(b, 0) || op == '*' && f == 0 && a != 0 && b != 0 {
		return 0, errRange
	}
	return f, nil
}

func computeNumerics(a decimal.Number, op byte, b decimal.Number) (decimal.Number, error) {
	switch {
	case !a.Finite() || !b.Finite(): // the result is not finite either, and follows the rules of floats
		f, err := computeFloats(signOrSpecial(a), op, signOrSpecial(b))
		if err != nil {
			return a, err
		}
		return decimal.Parse([]byte(map[string]string{"NaN": "NaN", "+Inf": "Infinity", "-Inf": "-Infinity"}[strconv.FormatFloat(f, 'g', -1, 64)]))
	case op == '+':
		return a.Add(b)
	case op == '-':
		return a.Add(b.Neg())
	case op == '*':
		return a.Mul(b)
	}
	return a, errOperand
}

func signOrSpecial(n decimal.Number) float64 {
	if n.Finite() {
		return float64(n.Compare(decimal.Number{}))
	}
	f, _ := strconv.ParseFloat(n.String(), 64) // it is NaN or an infinity
	return f
}
