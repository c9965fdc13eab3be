package lua

// unaryPriority is the priority of the operators not, - and #.
const unaryPriority = 8

// priorities holds how tightly each binary operator binds to its left and to its right.
var priorities = map[string]struct{ left, right int }{
	"or": {1, 1}, "and": {2, 2}, "<": {3, 3}, ">": {3, 3}, "<=": {3, 3}, ">=": {3, 3}, "~=": {3, 3}, "==": {3, 3},
	"..": {5, 4}, "+": {6, 6}, "-": {6, 6}, "*": {7, 7}, "/": {7, 7}, "%": {7, 7}, "^": {10, 9},
}

type evaluator func(f *frame) Value

// expr is a compiled expression. Only eval is always set.
type expr struct {
	eval evaluator
	// all returns all values of a call or of "...". The caller must not modify them.
	all  func(f *frame) []Value
	call *callExpr
	// store assigns to a variable or, given the results of locate, to a field.
	store       func(f *frame, p position, object, key, v Value)
	object, key evaluator // of a field
	constant    Value
	variable    variable
	height      int
}

// locate evaluates the table and the key of a field. For a variable it returns nil twice.
func (e *expr) locate(f *frame) (object, key Value) {
	if e.object == nil {
		return nil, nil
	}
	return e.object(f), e.key(f)
}

// exprList is a list of expressions, of which the last may have any number of values.
type exprList []*expr

// height also counts the values that are held while the last expression is evaluated.
func (list exprList) height() (height int) {
	for _, e := range list {
		height = max(height, e.height)
	}
	return height + 1 + len(list)/8
}

// values evaluates the list. The caller must not modify the result.
func (list exprList) values(f *frame) []Value {
	if len(list) == 1 && list[0].all != nil {
		return list[0].all(f)
	}
	return list.appendValues(f, f.temporary(len(list)))
}

func (list exprList) appendValues(f *frame, values []Value) []Value {
	for i, e := range list {
		if i == len(list)-1 && e.all != nil {
			rest := e.all(f)
			f.Step(len(rest) / 2)
			if len(values)+len(rest) > cap(values) {
				values = append(f.temporary(len(values)+len(rest)), values...)
			}
			return append(values, rest...)
		}
		values = append(values, e.eval(f))
	}
	return values
}

// callExpr is a compiled call.
type callExpr struct {
	site   callSite
	callee *expr // or the object of a method
	method Value
	args   exprList
}

// prepare evaluates the function and its arguments.
func (call *callExpr) prepare(f *frame) (callee Value, args []Value) {
	callee = call.callee.eval(f)
	if call.method == nil {
		return callee, call.args.values(f)
	}
	args = append(f.temporary(1+len(call.args)), callee)
	return f.index(call.site.position, callee, call.method, call.callee.variable), call.args.appendValues(f, args)
}

// node returns an expression that evaluates operands, and checks its height.
func (c *compiler) node(eval evaluator, operands ...*expr) *expr {
	e := &expr{eval: eval, height: exprList(operands).height()}
	if e.height > maxHeight {
		c.failTooDeep()
	}
	c.needStack(e.height)
	return e
}

func constant(v Value) *expr { return &expr{eval: func(*frame) Value { return v }, constant: v} }

func (c *compiler) expressions() exprList {
	list := exprList{c.expression()}
	for c.accept(",") {
		if list = append(list, c.expression()); len(list) > maxExprList {
			c.fail("function or expression too complex")
		}
	}
	c.needStack(list.height())
	return list
}

func (c *compiler) expression() *expr { return c.operation(0) }

// operation compiles an expression whose operators bind tighter than limit, by precedence climbing.
func (c *compiler) operation(limit int) (e *expr) {
	c.enter()
	if op := c.token.kind; c.accept("not") || c.accept("-") || c.accept("#") {
		e = c.unary(op, c.operation(unaryPriority))
	} else {
		e = c.simple()
	}
	for op := c.token.kind; priorities[op].left > limit; op = c.token.kind {
		if op == ".." {
			e = c.concatenation(e)
			continue
		}
		c.advance()
		e = c.binary(op, e, c.operation(priorities[op].right))
	}
	c.level--
	return e
}

func (c *compiler) unary(op string, operand *expr) *expr {
	p, value, from := c.here(), operand.eval, operand.variable
	switch op {
	case "not":
		return c.node(func(f *frame) Value { return Bool(!truthy(value(f))) }, operand)
	case "#":
		return c.node(func(f *frame) Value { return f.length(p, value(f), from) }, operand)
	}
	if n, ok := operand.constant.(Number); ok {
		return constant(-n)
	}
	return c.node(func(f *frame) Value {
		v := value(f)
		return f.coerced(p, negation, v, v, from, from)
	}, operand)
}

func (c *compiler) binary(op string, left, right *expr) *expr {
	p, a, b := c.here(), left.eval, right.eval
	var eval evaluator
	switch op {
	case "and", "or":
		decisive := op == "or"
		e := c.node(func(f *frame) Value {
			if v := a(f); truthy(v) == decisive {
				return v
			}
			return b(f)
		}, left, right)
		e.variable = right.variable // as in Lua, whichever operand is the result
		return e
	case "==", "~=":
		want := op == "=="
		eval = func(f *frame) Value { return Bool(f.equal(p, a(f), b(f)) == want) }
	case "<", "<=":
		eval = func(f *frame) Value { return Bool(f.less(p, a(f), b(f), op == "<=")) }
	case ">", ">=":
		eval = func(f *frame) Value {
			first := a(f)
			return Bool(f.less(p, b(f), first, op == ">="))
		}
	default:
		operator := arithmetics[op]
		eval = func(f *frame) Value {
			v, w := a(f), b(f)
			if x, ok := v.(Number); ok {
				if y, ok := w.(Number); ok {
					return boxed(operator.apply(x, y))
				}
			}
			return f.coerced(p, operator, v, w, left.variable, right.variable)
		}
	}
	return c.node(eval, left, right)
}

func (c *compiler) concatenation(first *expr) *expr {
	operands := []*expr{first}
	for c.accept("..") {
		operands = append(operands, c.operation(priorities[".."].left))
	}
	p := c.here()
	return c.node(func(f *frame) Value {
		values := f.temporary(len(operands))
		for _, e := range operands {
			values = append(values, e.eval(f))
		}
		return f.concat(p, values, operands)
	}, operands...)
}

func (c *compiler) simple() *expr {
	switch t := c.token; {
	case c.accept(tokenNumber), c.accept(tokenString), c.accept("nil"):
		return constant(t.value)
	case c.accept("true"), c.accept("false"):
		return constant(Bool(t.kind == "true"))
	case t.kind == "...":
		if !c.fn.variadic {
			c.fail("cannot use '...' outside a vararg function")
		}
		c.fn.readsDots = true
		c.advance()
		return &expr{eval: func(f *frame) Value { return at(f.varargs, 0) }, all: func(f *frame) []Value { return f.varargs }}
	case t.kind == "{":
		return c.constructor()
	case c.accept("function"):
		return c.function(c.line, false)
	}
	return c.suffixed()
}

// suffixed compiles a name or an expression in parentheses, and the fields and calls that follow it.
func (c *compiler) suffixed() (e *expr) {
	switch line := c.line; {
	case c.token.kind == tokenName:
		e = c.variable(c.name())
	case c.accept("("):
		inner := c.expression()
		c.expectClosing(")", "(", line)
		e = &expr{eval: inner.eval, constant: inner.constant, variable: inner.variable, height: inner.height}
	default:
		c.fail("unexpected symbol")
	}
	for {
		switch kind := c.token.kind; {
		case c.accept("."):
			e = c.indexed(e, constant(String(c.name())))
		case c.accept("["):
			key := c.expression()
			c.expect("]")
			e = c.indexed(e, key)
		case c.accept(":"):
			name := c.name()
			e = c.call(&callExpr{callee: e, method: String(name)}, variable{"method", name})
		case kind == "(", kind == "{", kind == tokenString:
			e = c.call(&callExpr{callee: e}, e.variable)
		default:
			return e
		}
	}
}

func (c *compiler) variable(name string) *expr {
	where, ok := c.resolve(c.fn, name)
	i := where.index
	switch {
	case !ok:
		p, key := c.here(), Value(String(name))
		c.tokens += len(name) / bytesPerStep
		return &expr{
			variable: variable{"global", name},
			eval:     func(f *frame) Value { return f.global(p, key) },
			store:    func(f *frame, p position, _, _, _ Value) { f.failAtf(p, textReadOnly) },
		}
	case !where.fromSlot:
		return &expr{
			variable: variable{"upvalue", name},
			eval:     func(f *frame) Value { return f.upvalues[i].value },
			store:    func(f *frame, _ position, _, _, v Value) { f.upvalues[i].value = v },
		}
	}
	return &expr{
		variable: variable{"local", name},
		eval: func(f *frame) Value {
			if shared, ok := f.slots[i].(*cell); ok {
				return shared.value
			}
			return f.slots[i]
		},
		store: func(f *frame, _ position, _, _, v Value) {
			if shared, ok := f.slots[i].(*cell); ok {
				shared.value = v
			} else {
				f.slots[i] = v
			}
		},
	}
}

func (c *compiler) indexed(table, index *expr) *expr {
	p, object, key, from := c.here(), table.eval, index.eval, table.variable
	e := c.node(func(f *frame) Value { return f.index(p, object(f), key(f), from) }, table, index)
	e.object, e.key, e.variable = object, key, variable{"field", "?"}
	if name, ok := index.constant.(String); ok {
		e.variable.name = string(name)
	}
	e.store = func(f *frame, p position, object, key, v Value) { f.setIndex(p, object, key, v, from) }
	return e
}

// call compiles the arguments of a call.
func (c *compiler) call(call *callExpr, callee variable) *expr {
	line := c.line
	call.site = callSite{position{c.chunk, line}, callee}
	switch c.token.kind {
	case "{", tokenString:
		call.args = exprList{c.simple()}
	case "(":
		if line != c.lastLine {
			c.fail("ambiguous syntax (function call x new statement)")
		}
		if c.advance(); c.token.kind != ")" {
			call.args = c.expressions()
		}
		c.expectClosing(")", "(", line)
	default:
		c.fail("function arguments expected")
	}
	all := func(f *frame) []Value {
		callee, args := call.prepare(f)
		return f.call(callee, args, call.site)
	}
	e := c.node(func(f *frame) Value { return at(all(f), 0) }, call.callee, &expr{height: 2 + call.args.height()})
	e.all, e.call = all, call
	return e
}

// constructorItem is an item of a table constructor. A positional one has no key.
type constructorItem struct {
	key, value *expr
	position   position
}

func (c *compiler) constructor() *expr {
	line := c.line
	c.expect("{")
	var items []constructorItem
	positional, tallest := 0, &expr{}
	for more := true; more && c.token.kind != "}"; more = c.accept(",") || c.accept(";") {
		item := constructorItem{key: c.constructorKey()}
		item.value, item.position = c.expression(), c.here()
		if tallest.height = max(tallest.height, item.value.height); item.key == nil {
			positional++
		} else {
			tallest.height = max(tallest.height, item.key.height)
		}
		items = append(items, item)
	}
	c.expectClosing("}", "{", line)
	return c.node(func(f *frame) Value { return f.construct(items, positional) }, tallest)
}

// constructorKey compiles "name =" or "[key] =". It returns nil if the item has neither.
func (c *compiler) constructorKey() (key *expr) {
	switch ahead := c.lexer; {
	case c.token.kind == tokenName && ahead.scan().kind == "=":
		key = constant(String(c.name()))
	case c.accept("["):
		key = c.expression()
		c.expect("]")
	default:
		return nil
	}
	c.expect("=")
	return key
}

func (f *frame) construct(items []constructorItem, positional int) *Table {
	t := f.NewTable()
	f.Allocate(positional * valueBytes)
	list := make([]Value, 0, positional)
	for i, item := range items {
		switch {
		case item.key != nil:
			f.rawSet(item.position, t, item.key.eval(f), item.value.eval(f))
		case i == len(items)-1 && item.value.all != nil:
			rest := item.value.all(f)
			f.Allocate(len(rest) * valueBytes)
			list = append(list, rest...)
		default:
			list = append(list, item.value.eval(f))
		}
	}
	if len(list) == 0 {
		return t
	}
	// Positional items take precedence over integer keys, and keep their places even if they are nil.
	keyed := *t
	*t = Table{list: list}
	for key, v := range f.Pairs(&keyed) {
		if i := listIndex(key); i < 0 || i >= len(list) {
			t.Set(key, v)
		}
	}
	return t
}
