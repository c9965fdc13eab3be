package lua

import (
	"fmt"
	"math"
	"math/bits"
)

func mathLibrary() *Table {
	functions := map[string]Native{
		"min":    extreme(func(a, b float64) bool { return a < b }),
		"max":    extreme(func(a, b float64) bool { return a > b }),
		"random": mathRandom,
		"randomseed": func(s *State, args []Value) []Value {
			s.Seed(int32(Number(s.numberArg(args, 0)).Int()))
			return nil
		},
		"modf": func(s *State, args []Value) []Value {
			whole, fraction := math.Modf(s.numberArg(args, 0))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole)
			}
			return []Value{Number(whole), Number(fraction)}
		},
		"frexp": func(s *State, args []Value) []Value {
			fraction, exponent := math.Frexp(s.numberArg(args, 0))
			return []Value{Number(fraction), Number(exponent)}
		},
		"ldexp": func(s *State, args []Value) []Value {
			return s.Return(Number(math.Ldexp(s.numberArg(args, 0), s.intArg(args, 1))))
		},
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": math.Exp, "log": math.Log,
		"log10": log10, "sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos,
		"atan": math.Atan, "sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) },
		"rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		functions[name] = func(s *State, args []Value) []Value { return s.Return(Number(f(s.numberArg(args, 0)))) }
	}
	for name, f := range map[string]func(a, b float64) float64{"pow": math.Pow, "fmod": math.Mod, "mod": math.Mod, "atan2": math.Atan2} {
		functions[name] = func(s *State, args []Value) []Value {
			s.Step(formatSteps)
			return s.Return(Number(f(s.numberArg(args, 0), s.numberArg(args, 1))))
		}
	}
	t := NewLibrary(functions)
	t.Set(String("pi"), Number(math.Pi))
	t.Set(String("huge"), Number(math.Inf(1)))
	return t
}

// log10 is exact for powers of ten, unlike math.Log10. Scripts count digits with it.
func log10(x float64) float64 {
	y := math.Log10(x)
	if whole := math.Round(y); math.Abs(whole) <= 308 && math.Pow10(int(whole)) == x {
		return whole
	}
	return y
}

func extreme(beats func(a, b float64) bool) Native {
	return func(s *State, args []Value) []Value {
		best := s.numberArg(args, 0)
		for i := 1; i < len(args); i++ {
			if n := s.numberArg(args, i); beats(n, best) {
				best = n
			}
		}
		return s.Return(Number(best))
	}
}

// Seed starts the generator of POSIX's lrand48, which gives the same sequence as in Redis.
func (s *State) Seed(n int32) { s.random = uint64(uint32(n))<<16 | 0x330e }

func mathRandom(s *State, args []Value) []Value {
	s.random = (s.random*0x5deece66d + 0xb) & (1<<48 - 1)
	r := float64(s.random>>17%math.MaxInt32) / math.MaxInt32
	low := 1
	switch len(args) {
	case 0:
		return s.Return(Number(r))
	case 1:
	case 2:
		low = s.intArg(args, 0)
	default:
		s.Errorf("wrong number of arguments")
	}
	high := s.intArg(args, len(args)-1)
	if low > high {
		s.argError(len(args)-1, "interval is empty")
	}
	return s.Return(Number(math.Floor(r*float64(high-low+1)) + float64(low)))
}

// bitLibrary is LuaBitOp: operations on 32 bits, with signed results.
func bitLibrary() *Table {
	unary := func(f func(uint32) uint32) Native {
		return func(s *State, args []Value) []Value { return s.Return(Number(int32(f(s.bitsArg(args, 0))))) }
	}
	fold := func(f func(a, b uint32) uint32) Native {
		return func(s *State, args []Value) []Value {
			result := s.bitsArg(args, 0)
			for i := len(args) - 1; i > 0; i-- {
				result = f(result, s.bitsArg(args, i))
			}
			return s.Return(Number(int32(result)))
		}
	}
	shift := func(f func(a uint32, n int) uint32) Native {
		return func(s *State, args []Value) []Value {
			return s.Return(Number(int32(f(s.bitsArg(args, 0), int(s.bitsArg(args, 1)&31)))))
		}
	}
	return NewLibrary(map[string]Native{
		"tobit":   unary(func(a uint32) uint32 { return a }),
		"bnot":    unary(func(a uint32) uint32 { return ^a }),
		"bswap":   unary(bits.ReverseBytes32),
		"band":    fold(func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(a uint32, n int) uint32 { return a << n }),
		"rshift":  shift(func(a uint32, n int) uint32 { return a >> n }),
		"arshift": shift(func(a uint32, n int) uint32 { return uint32(int32(a) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
		"tohex":   bitTohex,
	})
}

// bitsArg returns the low 32 bits of a rounded number. Adding 2^52+2^51 moves them to the end of the mantissa.
func (s *State) bitsArg(args []Value, i int) uint32 {
	return uint32(math.Float64bits(s.numberArg(args, i) + (1<<52 + 1<<51)))
}

func bitTohex(s *State, args []Value) []Value {
	n, digits, format := s.bitsArg(args, 0), 8, "%08x"
	if len(args) > 1 {
		if digits = int(int32(s.bitsArg(args, 1))); digits < 0 {
			digits, format = -digits, "%08X"
		}
	}
	return s.Return(String(fmt.Sprintf(format, n)[8-min(digits, 8):]))
}
