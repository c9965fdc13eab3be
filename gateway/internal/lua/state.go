package lua

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// What a run is charged for. The sizes are estimates that include boxing and spare capacity.
const (
	valueBytes   = 40  // an element of a list
	fieldBytes   = 128 // any other key of a table
	tableBytes   = 80
	closureBytes = 64
	stringBytes  = 16 // besides its content
	// yieldSteps is the number of steps between two calls of Config.Yield.
	yieldSteps = 100_000
	// reserveBytes is how much a run may allocate before it calls Config.Reserve, and the least that it asks for.
	reserveBytes = 128 << 10
	// bytesPerStep is how many bytes can be compared, hashed or searched in one step.
	bytesPerStep = 64
	// callSteps is the cost of a call, and errorSteps that of raising and catching an error.
	callSteps, errorSteps = 8, 200

	// maxStack limits the stack of a run, in nested expressions and statements. Each takes a few hundred
	// bytes. It allows a simple function to recurse about 4,000 times.
	maxStack = 60_000
	// nativeStack is the share of a Go function, so that they nest at most 200 deep, as in Lua.
	nativeStack = maxStack / 200
	// maxResults limits the values that one call of a library returns, as in Lua.
	maxResults = 8000
)

// Errors of a run that has exceeded its [Limits]. A script cannot catch them.
var (
	ErrSteps  = errors.New("lua: the script has run for too long")
	ErrMemory = errors.New("lua: the script has allocated too much memory")
)

// Limits bound one run.
type Limits struct {
	// Steps limits processor time. A step is one token of executed source, or as much work in a library.
	Steps int
	// Bytes limits the sum of all allocations for strings, tables and closures, including garbage.
	Bytes int
}

// Config describes one run.
type Config struct {
	Limits
	// Globals holds global variables besides the standard libraries. Required.
	Globals *Table
	// Seed is the seed of math.random.
	Seed int32
	// Reserve is called before the run allocates so many more bytes, in steps. It may block. An error aborts the run.
	// If it is nil, only Limits apply.
	Reserve func(bytes int) error
	// Yield is called about once for each millisecond of steps, so that a long run can let others go first. It may
	// block. An error aborts the run. It may be nil.
	Yield func() error
}

// Error is an error that a script has raised and not caught.
type Error struct {
	Value Value
	// Line is the line of the source that was running.
	Line int
}

func (e *Error) Error() string { return "lua: " + Describe(e.Value) }

// Program is a compiled script. It is immutable and safe for concurrent use.
type Program struct{ main *Function }

// State is the state of one run. A [Native] function may use it until it returns.
type State struct {
	left    Limits
	globals *Table
	library *library
	random  uint64
	stack   int        // counts towards maxStack
	calls   []callSite // of the functions that are running, outermost first
	aborted error
	json    *jsonSettings   // nil until the run has changed one
	growing *growingStrings // nil until the run has joined a long string

	memory *runMemory
	// top is the used part of its values. peak and deepest are the most values and frames that have been used.
	top, peak, deepest int
	// Libraries such as BullMQ define dozens of local functions in each run.
	functions    slab[Function]
	cells        slab[cell]
	upvalueLists slab[*cell]

	reserve    func(bytes int) error
	unreserved int // of Limits.Bytes, what is not in left yet
	yield      func() error
	laterSteps int // of Limits.Steps, what is not in left yet
}

// position is a place in a source. The zero value stands for Go code.
type position struct {
	chunk string
	line  int
}

// prefix returns the position as the start of an error message.
func (p position) prefix() string {
	if p.line == 0 {
		return ""
	}
	return p.chunk + ":" + strconv.Itoa(p.line) + ": "
}

// callSite describes a call for error messages. The zero value is a call from Go.
type callSite struct {
	position
	callee variable
}

// frame holds the variables of one call of a script's function.
type frame struct {
	*State
	slots    []Value
	upvalues []*cell
	varargs  []Value
	// results are the values of a return statement, or the arguments of a tail call of tailCallee.
	results    []Value
	tailCallee *Function
}

// Run runs the program, passes its first result to use, and returns when that has returned. use is
// subject to the same limits. The error is an *[Error], [ErrSteps], [ErrMemory] or the argument of
// [State.Abort].
func (p *Program) Run(c Config, use func(*State, Value)) (err error) {
	s := &State{left: c.Limits, globals: c.Globals, library: standardLibrary(), memory: runMemories.Get().(*runMemory)}
	s.calls = s.memory.sites[:0]
	defer s.release()
	if s.reserve = c.Reserve; s.reserve != nil && c.Bytes > reserveBytes {
		s.left.Bytes, s.unreserved = reserveBytes, c.Bytes-reserveBytes
	}
	if s.yield = c.Yield; s.yield != nil && c.Steps > yieldSteps {
		s.left.Steps, s.laterSteps = yieldSteps, c.Steps-yieldSteps
	}
	s.Seed(c.Seed)
	defer func() {
		if s.aborted != nil {
			_, err = recover(), s.aborted
		}
	}()
	if raised := s.protect(func() { use(s, at(s.call(p.main, nil, callSite{}), 0)) }); raised != nil {
		return raised
	}
	return nil
}

// protect calls f, and returns the error that it has raised, if any.
func (s *State) protect(f func()) (raised *Error) {
	stack, calls := s.stack, len(s.calls)
	defer func() {
		if s.aborted != nil {
			return
		}
		switch r := recover().(type) {
		case nil:
		case *Error:
			raised, s.stack, s.calls = r, stack, s.calls[:calls]
		default:
			panic(r)
		}
	}()
	f()
	return nil
}

// Abort ends the run with an error that the script cannot catch. It does not return.
func (s *State) Abort(err error) {
	s.aborted = err
	panic(err)
}

// Step charges n steps, and aborts the run if it has none left.
func (s *State) Step(n int) {
	if s.left.Steps -= n; s.left.Steps < 0 {
		s.moreSteps()
	}
}

// moreSteps yields and covers the steps that the run has overdrawn, or aborts it.
func (s *State) moreSteps() {
	if -s.left.Steps > s.laterSteps {
		s.Abort(ErrSteps)
	}
	if err := s.yield(); err != nil {
		s.Abort(err)
	}
	steps := min(yieldSteps-s.left.Steps, s.laterSteps)
	s.left.Steps, s.laterSteps = s.left.Steps+steps, s.laterSteps-steps
}

// Allocate charges n bytes, and aborts the run if that exceeds its limit.
func (s *State) Allocate(n int) {
	if s.left.Bytes -= n; s.left.Bytes < 0 {
		s.reserveMore()
	}
}

// reserveMore covers what the run has overdrawn, or aborts it.
func (s *State) reserveMore() {
	if -s.left.Bytes > s.unreserved {
		s.Abort(ErrMemory)
	}
	bytes := min(max(-s.left.Bytes, reserveBytes), s.unreserved)
	if err := s.reserve(bytes); err != nil {
		s.Abort(err)
	}
	s.left.Bytes, s.unreserved = s.left.Bytes+bytes, s.unreserved-bytes
}

// scan charges for comparing or hashing v.
func (s *State) scan(v Value) {
	if text, ok := v.(String); ok && len(text) >= bytesPerStep {
		s.Step(len(text) / bytesPerStep)
	}
}

// Raise raises v as an error from a [Native] function. It does not return.
func (s *State) Raise(v Value) { s.raiseAt(s.caller(1).position, v) }

func (s *State) raiseAt(p position, v Value) {
	s.Step(errorSteps + s.stack/8)
	for level := 1; p.line == 0 && level <= len(s.calls); level++ {
		p = s.caller(level).position
	}
	panic(&Error{Value: v, Line: p.line})
}

// Errorf raises a message, after the position of the call, from a [Native] function. It does not return.
func (s *State) Errorf(format string, args ...any) { s.failAtf(s.caller(1).position, format, args...) }

func (s *State) failAtf(p position, format string, args ...any) {
	message := p.prefix() + fmt.Sprintf(format, args...)
	s.Allocate(len(message))
	s.raiseAt(p, String(message))
}

// caller returns where the running function was called (level 1), where its caller was called (level 2),
// and so on.
func (s *State) caller(level int) callSite {
	if level < 1 || level > len(s.calls) {
		return callSite{}
	}
	return s.calls[len(s.calls)-level]
}

// Call calls a function from Go, and returns its first result. Its errors end the run, as those of the program do.
func (s *State) Call(fn *Function, args ...Value) Value { return s.callFirst(fn, args...) }

// callFirst calls a function on behalf of a library or an operator, and returns its first result.
func (s *State) callFirst(callee Value, args ...Value) Value {
	top := s.top
	result := at(s.call(callee, s.Return(args...), callSite{}), 0)
	s.top = top
	return result
}

// call calls a function or a table with __call. The caller must not modify the results.
func (s *State) call(callee Value, args []Value, site callSite) (results []Value) {
	fn, ok := callee.(*Function)
	if !ok {
		if fn, ok = metamethod(callee, "__call").(*Function); !ok {
			s.typeError(site.position, "call", callee, site.callee)
		}
		args = slices.Concat([]Value{callee}, args)
	}
	stack := s.stack
	s.calls = append(s.calls, site)
	for fn != nil {
		s.Step(callSteps + len(args)/4)
		if fn.native != nil {
			s.growStack(stack+nativeStack, site.position)
			results = fn.native(s, args)
			break
		}
		s.growStack(stack+fn.proto.stack+len(args)/8, site.position)
		f := s.newFrame(fn, args)
		fn.proto.body(f)
		fn, args, results = f.tailCallee, f.results, f.results
	}
	s.stack, s.calls = stack, s.calls[:len(s.calls)-1]
	return results
}

func (s *State) growStack(size int, p position) {
	if size > maxStack {
		s.failAtf(p, "stack overflow")
	}
	s.stack = size
}

func (s *State) newFrame(fn *Function, args []Value) *frame {
	p := fn.proto
	s.Step(p.slots / 4)
	f := s.unusedFrame()
	*f = frame{State: s, slots: s.temporary(p.slots)[:p.slots], upvalues: fn.upvalues}
	clear(f.slots)
	n := copy(f.slots[:p.parameters], args)
	if p.variadic {
		f.varargs = args[n:]
	}
	if p.readsArg && !p.readsDots {
		arg := s.NewList(len(f.varargs))
		copy(arg.list, f.varargs)
		s.Set(arg, String("n"), Number(len(f.varargs)))
		f.slots[p.parameters] = arg
	}
	return f
}

// NewTable returns an empty table, and charges for it.
func (s *State) NewTable() *Table {
	s.Allocate(tableBytes)
	return &Table{}
}

// NewList returns a table whose keys 1 to n can be set without growing it, and charges for it.
func (s *State) NewList(n int) *Table {
	s.Allocate(tableBytes + n*valueBytes)
	return NewList(make([]Value, n))
}

// NewString returns a copy of b, and charges for it.
func (s *State) NewString(b []byte) Value {
	s.Allocate(stringBytes + len(b))
	return String(b)
}

// builder builds a string, and charges for each part before it is added.
type builder struct {
	s     *State
	bytes []byte
}

func (b *builder) add(text string) {
	b.s.Allocate(len(text))
	b.bytes = append(b.bytes, text...)
}

func (b *builder) addByte(c byte) {
	b.s.Allocate(1)
	b.bytes = append(b.bytes, c)
}

// result returns the string as the only result of a function.
func (b *builder) result() []Value {
	b.s.Step(len(b.bytes) / 4)
	return b.s.Return(String(b.bytes))
}
