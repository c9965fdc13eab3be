package lua

import "math"

const (
	// maxIndexChain limits a chain of __index or __newindex tables, as in Lua.
	maxIndexChain = 100
	// formatSteps is the cost of converting a number to a string or back.
	formatSteps = 8

	textReadOnly = "Attempt to modify a readonly table"
)

// variable names where a value came from, for error messages. The zero value is a temporary.
type variable struct {
	kind string // "local", "upvalue", "global", "field" or "method"
	name string
}

func (s *State) typeError(p position, action string, v Value, from variable) {
	if from.kind == "" {
		s.failAtf(p, "attempt to %s a %s value", action, typeOf(v))
	}
	s.failAtf(p, "attempt to %s %s '%s' (a %s value)", action, from.kind, from.name, typeOf(v))
}

func metamethod(v Value, event String) Value {
	if t, ok := v.(*Table); ok && t.meta != nil {
		return t.meta.Get(event)
	}
	return nil
}

// callMetamethod calls the handler of a binary event. ok is false if neither operand has one.
func (s *State) callMetamethod(p position, event String, a, b Value) (result Value, ok bool) {
	handler := metamethod(a, event)
	if handler == nil {
		if handler = metamethod(b, event); handler == nil {
			return nil, false
		}
	}
	return at(s.call(handler, []Value{a, b}, callSite{position: p}), 0), true
}

// global returns a global variable. As in Redis, reading one that does not exist is an error.
func (s *State) global(p position, name Value) Value {
	if v := s.globals.Get(name); v != nil {
		return v
	}
	if v := s.library.globals.Get(name); v != nil {
		return v
	}
	if name != String("_G") {
		s.failAtf(p, "Script attempted to access nonexistent global variable '%s'", Describe(name))
	}
	all := s.NewTable()
	for _, t := range []*Table{s.library.globals, s.globals} {
		for key, v := range s.Pairs(t) {
			s.Allocate(all.Set(key, v))
		}
	}
	all.Set(name, all)
	s.globals = all.Freeze()
	return all
}

// index returns object[key].
func (s *State) index(p position, object, key Value, from variable) Value {
	for range maxIndexChain {
		s.scan(key)
		t, ok := object.(*Table)
		if !ok {
			if _, ok := object.(String); !ok {
				s.typeError(p, "index", object, from)
			}
			t = s.library.strings
		}
		if v := t.Get(key); v != nil || t.meta == nil {
			return v
		}
		s.Step(callSteps)
		switch handler := metamethod(t, "__index").(type) {
		case nil:
			return nil
		case *Function:
			return at(s.call(handler, []Value{t, key}, callSite{position: p}), 0)
		default:
			object, from = handler, variable{}
		}
	}
	s.failAtf(p, "loop in gettable")
	return nil
}

// setIndex assigns to object[key].
func (s *State) setIndex(p position, object, key, v Value, from variable) {
	for range maxIndexChain {
		t, ok := object.(*Table)
		if !ok {
			s.typeError(p, "index", object, from)
		}
		handler := metamethod(t, "__newindex")
		if handler == nil || t.Get(key) != nil {
			s.rawSet(p, t, key, v)
			return
		}
		s.Step(callSteps)
		s.scan(key)
		if _, ok := handler.(*Function); ok {
			s.call(handler, []Value{t, key, v}, callSite{position: p})
			return
		}
		object, from = handler, variable{}
	}
	s.failAtf(p, "loop in settable")
}

// Set is rawset for a [Native] function. It charges for the growth of t.
func (s *State) Set(t *Table, key, v Value) { s.rawSet(position{}, t, key, v) }

func (s *State) rawSet(p position, t *Table, key, v Value) {
	n, isNumber := key.(Number)
	switch {
	case t.readOnly:
		s.failAtf(p, textReadOnly)
	case key == nil:
		s.failAtf(p, "table index is nil")
	case isNumber && math.IsNaN(float64(n)):
		s.failAtf(p, "table index is NaN")
	}
	s.scan(key)
	s.Allocate(t.Set(key, v))
}

// toNumber returns a number, or a string converted to a number.
func (s *State) toNumber(v Value) (Number, bool) {
	switch v := v.(type) {
	case Number:
		return v, true
	case String:
		s.Step(formatSteps + len(v))
		return parseNumber(string(v))
	}
	return 0, false
}

// arithmetic is an arithmetic operator and the event of its metamethod.
type arithmetic struct {
	event String
	apply func(a, b Number) Number
}

var arithmetics = map[string]arithmetic{
	"+": {"__add", func(a, b Number) Number { return a + b }},
	"-": {"__sub", func(a, b Number) Number { return a - b }},
	"*": {"__mul", func(a, b Number) Number { return a * b }},
	"/": {"__div", func(a, b Number) Number { return a / b }},
	// The conversion keeps the compiler from fusing the multiplication with the subtraction.
	"%": {"__mod", func(a, b Number) Number { return a - Number(math.Floor(float64(a/b))*float64(b)) }},
	"^": {"__pow", func(a, b Number) Number { return Number(math.Pow(float64(a), float64(b))) }},
}

var negation = arithmetic{"__unm", func(a, _ Number) Number { return -a }}

// coerced applies an operator to operands that are not both numbers.
func (s *State) coerced(p position, op arithmetic, a, b Value, fromA, fromB variable) Value {
	x, okA := s.toNumber(a)
	y, okB := s.toNumber(b)
	if okA && okB {
		return boxed(op.apply(x, y))
	}
	result, ok := s.callMetamethod(p, op.event, a, b)
	if !ok {
		if okA {
			a, fromA = b, fromB
		}
		s.typeError(p, "perform arithmetic on", a, fromA)
	}
	return result
}

// concat joins values from the right, as Lua does. Each run of strings and numbers is one allocation.
// It overwrites values.
func (s *State) concat(p position, values []Value, operands []*expr) Value {
	for last := len(values) - 1; last > 0; {
		first, size := last+1, 0
		for ; first > 0; first-- {
			if n, ok := values[first-1].(Number); ok && (first <= last || isText(values[last-1])) {
				s.Step(formatSteps)
				values[first-1] = String(n.Format(14))
			}
			text, ok := values[first-1].(String)
			if !ok {
				break
			}
			size += len(text)
		}
		if first < last {
			values[first], last = s.join(values[first:last+1], size), first
			continue
		}
		result, ok := s.callMetamethod(p, "__concat", values[last-1], values[last])
		if !ok {
			if !isText(values[last-1]) {
				last--
			}
			s.typeError(p, "concatenate", values[last], operands[last].variable)
		}
		last--
		values[last] = result
	}
	return values[0]
}

func isText(v Value) bool {
	switch v.(type) {
	case String, Number:
		return true
	}
	return false
}

func (s *State) equal(p position, a, b Value) bool {
	if s.scan(a); a == b {
		return true
	}
	result, _ := s.compareByMetamethod(p, "__eq", a, b)
	return result
}

// compareByMetamethod calls the handler of a comparison. ok is false unless both operands have the same.
func (s *State) compareByMetamethod(p position, event String, a, b Value) (result, ok bool) {
	handler := metamethod(a, event)
	if handler == nil || handler != metamethod(b, event) {
		return false, false
	}
	return truthy(at(s.call(handler, []Value{a, b}, callSite{position: p}), 0)), true
}

// less returns a < b, or a <= b if orEqual is set. Strings are compared by their bytes.
func (s *State) less(p position, a, b Value, orEqual bool) bool {
	switch x := a.(type) {
	case Number:
		if y, ok := b.(Number); ok {
			return x < y || orEqual && x == y
		}
	case String:
		if y, ok := b.(String); ok {
			s.scan(a)
			return x < y || orEqual && x == y
		}
	}
	if orEqual {
		if result, ok := s.compareByMetamethod(p, "__le", a, b); ok {
			return result
		}
		if result, ok := s.compareByMetamethod(p, "__lt", b, a); ok {
			return !result
		}
	} else if result, ok := s.compareByMetamethod(p, "__lt", a, b); ok {
		return result
	}
	if typeOf(a) == typeOf(b) {
		s.failAtf(p, "attempt to compare two %s values", typeOf(a))
	}
	s.failAtf(p, "attempt to compare %s with %s", typeOf(a), typeOf(b))
	return false
}

func (s *State) length(p position, v Value, from variable) Value {
	switch v := v.(type) {
	case String:
		return Integer(len(v))
	case *Table:
		return Integer(v.length())
	}
	s.typeError(p, "get length of", v, from)
	return nil
}
