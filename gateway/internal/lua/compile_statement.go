package lua

import "slices"

// statement is a compiled statement or block.
type statement func(f *frame) control

// control says how a statement has ended.
type control uint8

const (
	proceed control = iota
	breakLoop
	returned
)

// afterLoop returns how a loop ends whose body has ended with c.
func (c control) afterLoop() control {
	if c == breakLoop {
		return proceed
	}
	return c
}

func (c *compiler) atBlockEnd() bool {
	switch c.token.kind {
	case "else", "elseif", "end", "until", tokenEnd:
		return true
	}
	return false
}

// block compiles statements in a scope of their own.
func (c *compiler) block() statement {
	defer c.endScope(len(c.fn.locals))
	return c.statements()
}

func (c *compiler) endScope(locals int) { c.fn.locals = c.fn.locals[:locals] }

// statements compiles up to the end of a block, which is charged in advance each time it runs.
func (c *compiler) statements() statement {
	c.enter()
	before := c.tokens
	var list []statement
	for last := false; !last && !c.atBlockEnd(); c.accept(";") {
		last = c.token.kind == "return" || c.token.kind == "break"
		list = append(list, c.statement())
	}
	cost := 1 + c.tokens - before
	c.tokens = before
	c.level--
	return func(f *frame) control {
		f.Step(cost)
		top := f.top
		for _, run := range list {
			if how := run(f); how != proceed {
				return how
			}
			f.top = top
		}
		return proceed
	}
}

func (c *compiler) statement() statement {
	line := c.line
	switch {
	case c.accept("if"):
		return c.ifStatement(line)
	case c.accept("while"):
		return c.whileLoop(line)
	case c.accept("repeat"):
		return c.repeatLoop(line)
	case c.accept("for"):
		return c.forLoop(line)
	case c.accept("do"):
		body := c.block()
		c.expectClosing("end", "do", line)
		return body
	case c.accept("function"):
		return c.functionStatement(line)
	case c.accept("local"):
		return c.localStatement()
	case c.accept("return"):
		return c.returnStatement()
	case c.accept("break"):
		if c.fn.loops == 0 {
			c.fail("no loop to break")
		}
		return func(*frame) control { return breakLoop }
	}
	e := c.suffixed()
	if e.call == nil {
		return c.assignment(e)
	}
	call := e.all
	return func(f *frame) control {
		call(f)
		return proceed
	}
}

func (c *compiler) ifStatement(line int) statement {
	var conditions []evaluator
	var bodies []statement
	for more := true; more; more = c.accept("elseif") {
		conditions = append(conditions, c.expression().eval)
		c.expect("then")
		bodies = append(bodies, c.block())
	}
	otherwise := func(*frame) control { return proceed }
	if c.accept("else") {
		otherwise = c.block()
	}
	c.expectClosing("end", "if", line)
	return func(f *frame) control {
		for i, condition := range conditions {
			if truthy(condition(f)) {
				return bodies[i](f)
			}
		}
		return otherwise(f)
	}
}

// loopCondition compiles a condition that is charged each time it is tested.
func (c *compiler) loopCondition() func(*frame) bool {
	before := c.tokens
	condition := c.expression().eval
	cost := c.tokens - before
	return func(f *frame) bool {
		f.Step(cost)
		top := f.top
		holds := truthy(condition(f))
		f.top = top
		return holds
	}
}

// loopBody compiles "do ... end" with the given variables, and returns the slot of the first.
func (c *compiler) loopBody(opening string, line int, names ...string) (body statement, slot int) {
	c.expect("do")
	defer c.endScope(len(c.fn.locals))
	slot = c.declare(names...)
	c.fn.loops++
	body = c.statements()
	c.fn.loops--
	c.expectClosing("end", opening, line)
	return body, slot
}

func (c *compiler) whileLoop(line int) statement {
	holds := c.loopCondition()
	body, _ := c.loopBody("while", line)
	return func(f *frame) control {
		for holds(f) {
			if how := body(f); how != proceed {
				return how.afterLoop()
			}
		}
		return proceed
	}
}

func (c *compiler) repeatLoop(line int) statement {
	defer c.endScope(len(c.fn.locals)) // the condition sees the variables of the body
	c.fn.loops++
	body := c.statements()
	c.fn.loops--
	c.expectClosing("until", "repeat", line)
	done := c.loopCondition()
	return func(f *frame) control {
		for {
			if how := body(f); how != proceed || done(f) {
				return how.afterLoop()
			}
		}
	}
}

func (c *compiler) forLoop(line int) statement {
	names := []string{c.name()}
	if c.accept("=") {
		return c.numericLoop(line, names[0])
	}
	if c.token.kind != "," && c.token.kind != "in" {
		c.fail("'=' or 'in' expected")
	}
	for c.accept(",") {
		names = append(names, c.name())
	}
	c.expect("in")
	site := callSite{position: position{c.chunk, c.line}}
	start := c.expressions()
	body, slot := c.loopBody("for", line, names...)
	return func(f *frame) control {
		values := start.values(f)
		iterator, state, key := at(values, 0), at(values, 1), at(values, 2)
		for top := f.top; ; f.top = top {
			values = f.call(iterator, f.Return(state, key), site)
			if key = at(values, 0); key == nil {
				return proceed
			}
			f.initialize(slot, len(names), values)
			if how := body(f); how != proceed {
				return how.afterLoop()
			}
		}
	}
}

func (c *compiler) numericLoop(line int, name string) statement {
	bounds := [3]evaluator{c.expression().eval, nil, constant(Number(1)).eval}
	c.expect(",")
	bounds[1] = c.expression().eval
	if c.accept(",") {
		bounds[2] = c.expression().eval
	}
	p := position{c.chunk, c.line}
	body, slot := c.loopBody("for", line, name)
	return func(f *frame) control {
		var numbers [3]Number
		for i, v := range [3]Value{bounds[0](f), bounds[1](f), bounds[2](f)} {
			var ok bool
			if numbers[i], ok = f.toNumber(v); !ok {
				f.failAtf(p, "'for' %s must be a number", [3]string{"initial value", "limit", "step"}[i])
			}
		}
		limit, step := numbers[1], numbers[2]
		for i := numbers[0] - step + step; step > 0 && i <= limit || step <= 0 && i >= limit; i += step {
			f.Step(2)
			f.slots[slot] = boxed(i)
			if how := body(f); how != proceed {
				return how.afterLoop()
			}
		}
		return proceed
	}
}

// initialize starts n new variables.
func (f *frame) initialize(slot, n int, values []Value) {
	f.Step(n / 4)
	variables := f.slots[slot : slot+n]
	clear(variables[copy(variables, values):])
}

func (c *compiler) functionStatement(line int) statement {
	target := c.variable(c.name())
	for c.accept(".") {
		target = c.indexed(target, constant(String(c.name())))
	}
	method := c.accept(":")
	if method {
		target = c.indexed(target, constant(String(c.name())))
	}
	return assignOne(position{c.chunk, line}, target, c.function(line, method).eval)
}

func (c *compiler) localStatement() statement {
	if c.accept("function") {
		name := c.name()
		slot := c.declare(name)
		define := assignOne(position{}, c.variable(name), c.function(c.line, false).eval)
		return func(f *frame) control {
			f.slots[slot] = nil
			return define(f)
		}
	}
	names := []string{c.name()}
	for c.accept(",") {
		names = append(names, c.name())
	}
	var list exprList
	if c.accept("=") {
		list = c.expressions()
	}
	slot, n := c.declare(names...), len(names)
	if n == 1 && len(list) == 1 {
		value := list[0].eval
		return func(f *frame) control {
			f.slots[slot] = value(f)
			return proceed
		}
	}
	return func(f *frame) control {
		f.initialize(slot, n, list.values(f))
		return proceed
	}
}

func (c *compiler) returnStatement() statement {
	var list exprList
	if !c.atBlockEnd() && c.token.kind != ";" {
		list = c.expressions()
	}
	if len(list) != 1 || list[0].call == nil {
		return func(f *frame) control {
			f.results = list.values(f)
			return returned
		}
	}
	call := list[0].call
	return func(f *frame) control {
		callee, args := call.prepare(f)
		if fn, ok := callee.(*Function); ok && fn.native == nil {
			f.tailCallee, f.results = fn, args
		} else {
			f.results = f.call(callee, args, call.site)
		}
		return returned
	}
}

func (c *compiler) assignment(first *expr) statement {
	targets := []*expr{first}
	for {
		if targets[len(targets)-1].store == nil {
			c.fail("syntax error")
		}
		if !c.accept(",") {
			break
		}
		if targets = append(targets, c.suffixed()); len(targets) > maxLocals {
			c.failLimit(c.fn, maxLocals, "variables in assignment")
		}
	}
	c.expect("=")
	list, p := c.expressions(), c.here()
	if len(targets) == 1 && len(list) == 1 {
		return assignOne(p, first, list[0].eval)
	}
	c.needStack(list.height() + len(targets))
	return func(f *frame) control {
		places := make([]field, len(targets))
		for i, target := range targets {
			places[i].value, places[i].key = target.locate(f)
		}
		values := list.values(f)
		for i, target := range slices.Backward(targets) {
			target.store(f, p, places[i].value, places[i].key, at(values, i))
		}
		return proceed
	}
}

func assignOne(p position, target *expr, value evaluator) statement {
	return func(f *frame) control {
		object, key := target.locate(f)
		target.store(f, p, object, key, value(f))
		return proceed
	}
}
