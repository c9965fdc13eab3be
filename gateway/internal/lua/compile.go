package lua

import (
	"fmt"
	"slices"
)

// Limits of a source. All but maxHeight are those of Lua.
const (
	maxSyntaxLevels = 200
	maxLocals       = 200
	maxUpvalues     = 60
	maxExprList     = 250
	// maxHeight limits the height of an expression, which a chain such as a+b+c raises without nesting.
	maxHeight = 2000
)

// prototype is a compiled function.
type prototype struct {
	body       statement
	parameters int
	variadic   bool
	// readsArg and readsDots say whether the body uses the variable arg, and the expression "...". As in Lua 5.1, a variadic
	// function that does not use "..." has its extra arguments in that variable, which follows the parameters.
	readsArg, readsDots bool
	slots               int
	stack               int // what a call adds to State.stack, at most
	captures            []capture
}

// capture says where a closure gets an upvalue from: a slot or an upvalue of the enclosing function.
type capture struct {
	fromSlot bool
	index    int
}

// functionScope is the state of a function that is being compiled.
type functionScope struct {
	*prototype
	outer  *functionScope
	line   int
	level  int      // the syntax level of its definition
	locals []string // the variables in scope, by slot
	loops  int      // around the current statement
}

// compiler is a recursive descent parser that builds closures instead of a syntax tree.
type compiler struct {
	lexer
	token    token
	lastLine int // of the previous token
	level    int // of nested blocks and expressions
	// tokens counts the tokens of the current block, without those of the blocks in it. They are its cost
	// in steps.
	tokens int
	fn     *functionScope
}

// Compile compiles a script. Error messages refer to it by the name chunk. The error is a
// *[SyntaxError]. Memory is linear in the size of the source, which the caller must limit.
func Compile(chunk, source string) (p *Program, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *SyntaxError:
			err = r
		default:
			panic(r)
		}
	}()
	c := &compiler{lexer: lexer{chunk: chunk, source: source, line: 1}}
	c.fn = &functionScope{prototype: &prototype{variadic: true}}
	c.advance()
	c.fn.body = c.block()
	c.expect(tokenEnd)
	return &Program{main: &Function{proto: c.fn.prototype}}, nil
}

func (c *compiler) fail(message string) { c.failNear(message, c.token.text) }

func (c *compiler) failLimit(fn *functionScope, limit int, what string) {
	where := "main function"
	if fn.outer != nil {
		where = fmt.Sprintf("function at line %d", fn.line)
	}
	panic(&SyntaxError{fmt.Sprintf("%s:%d: %s has more than %d %s", c.chunk, c.line, where, limit, what)})
}

func (c *compiler) failTooDeep() {
	panic(&SyntaxError{fmt.Sprintf("%s:%d: chunk has too many syntax levels", c.chunk, c.line)})
}

// here returns the position of the previous token, which is where Lua reports most run-time errors.
func (c *compiler) here() position { return position{c.chunk, c.lastLine} }

func (c *compiler) advance() {
	c.lastLine = c.line
	c.token = c.scan()
	c.tokens++
}

func (c *compiler) accept(kind string) bool {
	if c.token.kind != kind {
		return false
	}
	c.advance()
	return true
}

func (c *compiler) expect(kind string) {
	if !c.accept(kind) {
		c.fail("'" + kind + "' expected")
	}
}

// expectClosing expects the token that closes the one on the given line.
func (c *compiler) expectClosing(kind, opening string, line int) {
	if c.token.kind != kind && line != c.line {
		c.fail(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opening, line))
	}
	c.expect(kind)
}

func (c *compiler) name() string {
	name := c.token.text
	c.expect(tokenName)
	return name
}

// enter starts a syntax level. The caller decrements c.level at its end.
func (c *compiler) enter() {
	if c.level++; c.level > maxSyntaxLevels {
		c.failTooDeep()
	}
	c.needStack(0)
}

// needStack records that an expression of the given height is evaluated at the current level.
func (c *compiler) needStack(height int) {
	c.fn.stack = max(c.fn.stack, 4+2*(c.level-c.fn.level)+height+len(c.fn.locals)/8)
}

// declare brings local variables into scope, and returns the slot of the first.
func (c *compiler) declare(names ...string) int {
	first := len(c.fn.locals)
	if first+len(names) > maxLocals {
		c.failLimit(c.fn, maxLocals, "local variables")
	}
	c.fn.locals = append(c.fn.locals, names...)
	c.fn.slots = max(c.fn.slots, len(c.fn.locals))
	c.needStack(0)
	return first
}

// resolve finds a variable in fn or, as an upvalue, in the functions around it. ok is false for a global.
func (c *compiler) resolve(fn *functionScope, name string) (where capture, ok bool) {
	if fn == nil {
		return where, false
	}
	for slot, local := range slices.Backward(fn.locals) {
		if local == name {
			fn.readsArg = fn.readsArg || fn.variadic && fn.outer != nil && slot == fn.parameters
			return capture{fromSlot: true, index: slot}, true
		}
	}
	if where, ok = c.resolve(fn.outer, name); !ok {
		return where, false
	}
	index := slices.Index(fn.captures, where)
	if index < 0 {
		if index = len(fn.captures); index == maxUpvalues {
			c.failLimit(fn, maxUpvalues, "upvalues")
		}
		fn.captures = append(fn.captures, where)
	}
	return capture{index: index}, true
}

// function compiles parameters and a body into an expression that creates a closure.
func (c *compiler) function(line int, method bool) *expr {
	proto := &prototype{}
	c.fn = &functionScope{prototype: proto, outer: c.fn, line: line, level: c.level}
	if method {
		c.declare("self")
	}
	c.expect("(")
	for more := c.token.kind != ")"; more; more = !proto.variadic && c.accept(",") {
		switch {
		case c.token.kind == tokenName:
			c.declare(c.name())
		case c.accept("..."):
			proto.variadic = true
		default:
			c.fail("<name> or '...' expected")
		}
	}
	if proto.parameters = len(c.fn.locals); proto.variadic {
		c.declare("arg")
	}
	c.expect(")")
	proto.body = c.block()
	c.expectClosing("end", "function", line)
	c.fn = c.fn.outer
	return &expr{eval: func(f *frame) Value { return f.newClosure(proto) }}
}

// newClosure creates a closure. A variable moves into a cell when it is first captured. Its next
// declaration overwrites the slot, so each iteration of a loop has its own variable.
func (f *frame) newClosure(proto *prototype) *Function {
	f.Allocate(closureBytes + valueBytes*len(proto.captures))
	fn := &f.functions.take(1)[0]
	fn.proto, fn.upvalues = proto, f.upvalueLists.take(len(proto.captures))
	for i, from := range proto.captures {
		if !from.fromSlot {
			fn.upvalues[i] = f.upvalues[from.index]
			continue
		}
		shared, ok := f.slots[from.index].(*cell)
		if !ok {
			shared = &f.cells.take(1)[0]
			shared.value, f.slots[from.index] = f.slots[from.index], shared
		}
		fn.upvalues[i] = shared
	}
	return fn
}
