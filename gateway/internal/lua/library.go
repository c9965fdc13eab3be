package lua

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// sourceByteCost is the steps and the bytes that loadstring is charged for each byte of source.
const sourceByteCost = 200

// library holds the standard libraries, which all runs share.
type library struct {
	globals *Table
	strings *Table
	// stringMeta is the metatable of all strings.
	stringMeta *Table
}

var standardLibrary = sync.OnceValue(func() *library {
	l := &library{globals: baseLibrary(), strings: stringLibrary().Freeze()}
	l.stringMeta = NewRecord("__index", l.strings).Freeze()
	for _, f := range []field{
		{String("string"), l.strings},
		{String("table"), tableLibrary().Freeze()},
		{String("math"), mathLibrary().Freeze()},
		{String("bit"), bitLibrary().Freeze()},
		{String("cjson"), jsonLibrary().Freeze()},
		{String("cmsgpack"), msgpackLibrary().Freeze()},
		{String("struct"), structLibrary().Freeze()},
		{String("_VERSION"), String("Lua 5.1")},
	} {
		l.globals.Set(f.key, f.value)
	}
	return l
})

// NewLibrary returns a table of functions.
func NewLibrary(functions map[string]Native) *Table {
	t := &Table{}
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		t.Set(String(name), NewFunction(functions[name]))
	}
	return t
}

// argError raises an error about the argument with index i.
func (s *State) argError(i int, problem string) {
	callee := s.caller(1).callee
	if callee.kind == "method" {
		if i--; i < 0 {
			s.Errorf("calling '%s' on bad self", callee.name)
		}
	}
	if callee.kind == "" {
		callee.name = "?"
	}
	s.Errorf("bad argument #%d to '%s' (%s)", i+1, callee.name, problem)
}

func (s *State) argTypeError(args []Value, i int, want string) {
	got := "no value"
	if i < len(args) {
		got = typeOf(args[i])
	}
	s.argError(i, want+" expected, got "+got)
}

func (s *State) anyArg(args []Value, i int) Value {
	if i >= len(args) {
		s.argError(i, "value expected")
	}
	return args[i]
}

// tableArg returns the first argument, which must be a table.
func (s *State) tableArg(args []Value) *Table {
	t, ok := at(args, 0).(*Table)
	if !ok {
		s.argTypeError(args, 0, "table")
	}
	return t
}

func (s *State) stringArg(args []Value, i int) string {
	text, ok := Text(at(args, i))
	if !ok {
		s.argTypeError(args, i, "string")
	}
	return text
}

func (s *State) numberArg(args []Value, i int) float64 {
	n, ok := s.toNumber(at(args, i))
	if !ok {
		s.argTypeError(args, i, "number")
	}
	return float64(n)
}

// intArg returns an argument that is used as an index or a count, clamped so that sums cannot overflow.
func (s *State) intArg(args []Value, i int) int {
	return int(max(math.MinInt32, min(Number(s.numberArg(args, i)).Int(), math.MaxInt32)))
}

func (s *State) optionalIntArg(args []Value, i, otherwise int) int {
	if at(args, i) == nil {
		return otherwise
	}
	return s.intArg(args, i)
}

func baseLibrary() *Table {
	next, nextInList := NewFunction(baseNext), NewFunction(baseNextInList)
	t := NewLibrary(map[string]Native{
		"assert": baseAssert, "error": baseError, "pcall": basePcall, "xpcall": baseXpcall, "select": baseSelect,
		"getmetatable": baseGetmetatable, "setmetatable": baseSetmetatable, "tonumber": baseTonumber,
		"unpack": baseUnpack, "loadstring": baseLoadstring,
		"tostring": func(s *State, args []Value) []Value { return s.Return(s.toString(s.anyArg(args, 0))) },
		"type":     func(s *State, args []Value) []Value { return s.Return(String(typeOf(s.anyArg(args, 0)))) },
		"pairs":    func(s *State, args []Value) []Value { return s.Return(next, s.tableArg(args), nil) },
		"ipairs":   func(s *State, args []Value) []Value { return s.Return(nextInList, s.tableArg(args), Number(0)) },
		"rawequal": func(s *State, args []Value) []Value {
			s.scan(s.anyArg(args, 0))
			return s.Return(Bool(args[0] == s.anyArg(args, 1)))
		},
		"rawget": func(s *State, args []Value) []Value {
			s.scan(at(args, 1))
			return s.Return(s.tableArg(args).Get(s.anyArg(args, 1)))
		},
		"rawset": func(s *State, args []Value) []Value {
			s.Set(s.tableArg(args), s.anyArg(args, 1), s.anyArg(args, 2))
			return args[:1]
		},
		// Go collects the garbage.
		"collectgarbage": func(s *State, _ []Value) []Value { return s.Return(Number(0)) },
	})
	t.Set(String("next"), next)
	return t
}

func baseAssert(s *State, args []Value) []Value {
	switch {
	case truthy(s.anyArg(args, 0)):
	case at(args, 1) == nil:
		s.Errorf("assertion failed!")
	default:
		s.Errorf("%s", s.stringArg(args, 1))
	}
	return args
}

func baseError(s *State, args []Value) []Value {
	v, level := at(args, 0), s.optionalIntArg(args, 1, 1)
	if text, ok := Text(v); ok && level > 0 {
		s.Allocate(len(text))
		v = String(s.caller(level).prefix() + text)
	}
	s.Raise(v)
	return nil
}

// try calls a function, and returns true followed by its results, or the error that it has raised.
func (s *State) try(callee Value, args []Value) (results []Value, raised *Error) {
	raised = s.protect(func() { results = slices.Concat(s.Return(Bool(true)), s.call(callee, args, callSite{})) })
	s.Step(len(results) / 2)
	return results, raised
}

// basePcall is the pcall of Redis, which replaces an error reply with its text.
func basePcall(s *State, args []Value) []Value {
	results, raised := s.try(s.anyArg(args, 0), args[1:])
	if raised == nil {
		return results
	}
	if t, ok := raised.Value.(*Table); ok && isText(t.Get(String("err"))) {
		return []Value{Bool(false), t.Get(String("err"))}
	}
	return []Value{Bool(false), raised.Value}
}

func baseXpcall(s *State, args []Value) []Value {
	handler := s.anyArg(args, 1)
	results, raised := s.try(args[0], nil)
	if raised == nil {
		return results
	}
	if results, raised = s.try(handler, s.Return(raised.Value)); raised != nil {
		return []Value{Bool(false), String("error in error handling")}
	}
	return []Value{Bool(false), at(results, 1)}
}

func baseSelect(s *State, args []Value) []Value {
	if text, ok := at(args, 0).(String); ok && strings.HasPrefix(string(text), "#") {
		return s.Return(Number(len(args) - 1))
	}
	i := s.intArg(args, 0)
	if i < 0 {
		i += len(args)
	}
	if i < 1 {
		s.argError(0, "index out of range")
	}
	return args[min(i, len(args)):]
}

func baseGetmetatable(s *State, args []Value) []Value {
	switch v := s.anyArg(args, 0).(type) {
	case String:
		return s.Return(s.library.stringMeta)
	case *Table:
		if protected := metamethod(v, "__metatable"); protected != nil {
			return s.Return(protected)
		}
		if v.meta != nil {
			return s.Return(v.meta)
		}
	}
	return s.Return(nil)
}

func baseSetmetatable(s *State, args []Value) []Value {
	t := s.tableArg(args)
	meta, ok := at(args, 1).(*Table)
	switch {
	case len(args) < 2 || !ok && args[1] != nil:
		s.argError(1, "nil or table expected")
	case metamethod(t, "__metatable") != nil:
		s.Errorf("cannot change a protected metatable")
	case t.readOnly:
		s.Raise(String(textReadOnly))
	}
	t.meta = meta
	return args[:1]
}

func (s *State) toString(v Value) Value {
	if handler := metamethod(v, "__tostring"); handler != nil {
		return s.callFirst(handler, v)
	}
	s.Step(formatSteps)
	return String(Describe(v))
}

func baseTonumber(s *State, args []Value) []Value {
	base := s.optionalIntArg(args, 1, 10)
	if base == 10 {
		if n, ok := s.toNumber(s.anyArg(args, 0)); ok {
			return s.Return(boxed(n))
		}
		return s.Return(nil)
	}
	text := s.stringArg(args, 0)
	if base < 2 || base > 36 {
		s.argError(1, "base out of range")
	}
	s.Step(len(text))
	text, negative := strings.CutPrefix(strings.ToLower(strings.Trim(text, whitespace)), "-")
	if base == 16 {
		text = strings.TrimPrefix(text, "0x")
	}
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "+"), base, 64)
	switch {
	case err != nil && n != math.MaxUint64: // a number out of range saturates
		return s.Return(nil)
	case negative:
		n = -n
	}
	return s.Return(Number(n))
}

func baseNext(s *State, args []Value) []Value {
	t, i := s.tableArg(args), 0
	if key := at(args, 1); key != nil {
		s.scan(key)
		if i = t.positionOf(key) + 1; i == 0 {
			s.failAtf(position{}, "invalid key to 'next'")
		}
	}
	for ; i < t.positions(); i++ {
		if key, v := t.entryAt(i); v != nil {
			return s.Return(key, v)
		}
		s.Step(1)
	}
	return s.Return(nil)
}

func baseNextInList(s *State, args []Value) []Value {
	i := s.intArg(args, 1) + 1
	if v := s.tableArg(args).At(i); v != nil {
		return s.Return(Integer(i), v)
	}
	return nil
}

func baseUnpack(s *State, args []Value) []Value {
	t := s.tableArg(args)
	first, last := s.optionalIntArg(args, 1, 1), s.optionalIntArg(args, 2, t.length())
	n := max(last-first+1, 0)
	if n+len(args) > maxResults {
		s.Errorf("too many results to unpack")
	}
	s.Step(n)
	values := s.temporary(n)[:n]
	for i := range values {
		values[i] = t.At(first + i)
	}
	return values
}

func baseLoadstring(s *State, args []Value) []Value {
	const maxQuoted = 43
	source := s.stringArg(args, 0)
	s.Step(sourceByteCost * len(source))
	s.Allocate(sourceByteCost * len(source))
	name := source
	if at(args, 1) != nil {
		name = s.stringArg(args, 1)
	}
	short, _, _ := strings.Cut(name[:min(len(name), maxQuoted)], "\n")
	switch {
	case strings.HasPrefix(name, "="), strings.HasPrefix(name, "@"):
		name = short[1:]
	case short != name:
		name = fmt.Sprintf(`[string "%s..."]`, short)
	default:
		name = `[string "` + short + `"]`
	}
	p, err := Compile(name, source)
	if err != nil {
		return []Value{nil, String(err.Error())}
	}
	return s.Return(p.main)
}
