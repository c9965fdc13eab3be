package pgexpr

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Operand is what a [Compiler] needs to know of a column.
type Operand struct {
	// Field is the name of its field.
	Field string
	// Type is as in [Column], but TypeCitext for that. It is empty if the row may have another value than the field, as after rounding.
	Type string
	Enum bool
	Collation
}

// Collation is what the grid knows about the collation of text.
type Collation struct {
	// Deterministic says that only equal bytes are equal, and ByteOrder that they also decide the order.
	Deterministic, ByteOrder bool
	// Folding is the result of sqlrule.Folding, or empty.
	Folding string
}

// Compiler translates expressions into the language of package sqlrule, which has more of SQL than filters have. It reads the same
// text as [Translate]. The expressions of one Compiler share the numbers of their fields.
type Compiler struct {
	// Operand describes a column, or says why it cannot be used.
	Operand func(name string) (Operand, error)
	// Fields are those that $1, $2 and so on stand for.
	Fields []string

	tokens
	depth int
}

// Term is a compiled expression.
type Term struct {
	Text string
	// Type is as in Operand.
	Type string
	// Fails says that computing it can be an error.
	Fails bool

	field     string     // its $n, if it is a column
	constant  *string    // its text in SQL, if it is one
	enum      bool       // it is of such a type
	collation *Collation // nil for text without a column in it
	elements  []Term     // of an ARRAY
}

// Compile translates an expression of any type. An error gives the reason as a clause.
func (c *Compiler) Compile(expression string) (Term, error) {
	if len(expression) > maxBytes {
		return Term{}, errTooLarge
	}
	c.tokens = tokenPattern.FindAllString(expression, -1)
	t, err := c.operand()
	if err == nil && (len(c.tokens) > 0 || t.Text == "") {
		err = c.unexpected()
	}
	return t, err
}

// Column returns the term for a column.
func (c *Compiler) Column(name string) (Term, error) {
	o, err := c.Operand(name)
	if err != nil {
		return Term{}, err
	}
	if !slices.Contains(c.Fields, o.Field) {
		c.Fields = append(c.Fields, o.Field)
	}
	field := "$" + strconv.Itoa(slices.Index(c.Fields, o.Field)+1)
	return Term{Text: read(field, o.Type, o.Enum), Type: o.Type, field: field, enum: o.Enum, collation: &o.Collation}, nil
}

// Names returns the words of an expression that may name columns.
func Names(expression string) (names []string) {
	for _, token := range tokenPattern.FindAllString(expression, -1) {
		if isQuoted(token, '"') {
			names = append(names, unquote(token, `"`))
		} else if isName(token) {
			names = append(names, token)
		}
	}
	return names
}

// operand reads a primary with its casts.
func (c *Compiler) operand() (Term, error) {
	c.depth++
	defer func() { c.depth-- }()
	if c.depth > maxDepth {
		return Term{}, errTooLarge
	}
	t, err := c.primary()
	for err == nil && c.accept("::") {
		name := c.typeName()
		if c.accept("[") {
			name += arraySuffix
			err = c.expect("]")
		}
		if err == nil {
			t, err = t.cast(name)
		}
	}
	if err == nil && len(t.Text) > maxCompiledBytes {
		err = errTooLarge
	}
	return t, err
}

func (c *Compiler) primary() (Term, error) {
	switch token := c.peek(); {
	case c.accept("("):
		t, err := c.operation()
		if err == nil {
			err = c.expect(")")
		}
		return t, err
	case c.accept("ARRAY"):
		elements, err := c.list("[", "]")
		return Term{elements: elements}, err
	case c.accept("CASE"):
		return c.choice()
	case c.accept("VALUE"):
		return c.Column(DomainValue)
	case c.accept("NULL"):
		return Term{Text: null, Type: typeUnknown}, nil
	case token == "true", token == "false":
		return Term{Text: c.next(), Type: typeBoolean}, nil
	case isQuoted(token, '\''):
		return Term{Type: typeUnknown, constant: new(unquote(c.next(), "'"))}, nil
	case token != "" && token[0] >= '0' && token[0] <= '9' && strings.Contains(token, "."):
		return literal(c.next(), typeNumeric)
	case token != "" && token[0] >= '0' && token[0] <= '9':
		return literal(c.next(), typeInteger)
	case c.accept("TRIM"):
		return c.trim()
	case isName(token), token == "COALESCE", token == "GREATEST", token == "LEAST":
		return c.named(c.next())
	}
	return Term{}, c.unexpected()
}

// named reads a column or a call.
func (c *Compiler) named(name string) (Term, error) {
	if isQuoted(name, '"') {
		name = unquote(name, `"`)
	}
	switch c.peek() {
	case ".":
		return Term{}, errors.New("it uses a function that is not built in")
	case "(":
		if !slices.Contains(functionNames, name) {
			return Term{}, fmt.Errorf("it uses the function %s", name)
		}
		args, err := c.list("(", ")")
		if err != nil {
			return Term{}, err
		}
		return callFunction(name, args)
	}
	return c.Column(name)
}

// list reads at least one operand.
func (c *Compiler) list(open, closing string) (terms []Term, err error) {
	for err = c.expect(open); err == nil && (terms == nil || c.accept(",")); {
		var t Term
		t, err = c.operand()
		terms = append(terms, t)
	}
	if err != nil {
		return nil, err
	}
	return terms, c.expect(closing)
}

// trim reads the rest of TRIM(BOTH 'x' FROM a).
func (c *Compiler) trim() (Term, error) {
	if err := c.expect("("); err != nil {
		return Term{}, err
	}
	name := map[string]string{"BOTH": "btrim", "LEADING": "ltrim", "TRAILING": "rtrim"}[c.next()]
	var cut []Term
	if c.peek() != "FROM" {
		t, err := c.operand()
		if cut = append(cut, t); err != nil {
			return t, err
		}
	}
	text, err := c.list("FROM", ")")
	if err != nil {
		return Term{}, err
	}
	return callFunction(name, append(text, cut...))
}

// choice reads the rest of a CASE with conditions, which is always printed with its ELSE.
func (c *Compiler) choice() (Term, error) {
	var args, results []Term
	for _, word := range []string{"WHEN", "ELSE"} {
		for c.accept(word) {
			t, err := c.operand()
			if err == nil && word == "WHEN" {
				if args, err = append(args, t), c.expect("THEN"); err == nil {
					t, err = c.operand()
				}
			}
			if err != nil {
				return t, err
			}
			args, results = append(args, t), append(results, t)
		}
	}
	if len(args) != 2*len(results)-1 {
		return Term{}, c.unexpected()
	}
	t, err := oneOf("case", results, args)
	if err == nil {
		err = c.expect("END")
	}
	return t, err
}

// operation reads what is between two parentheses.
func (c *Compiler) operation() (Term, error) {
	if prefix := c.peek(); c.accept("NOT") || c.accept("-") {
		t, err := c.operand()
		if err != nil || prefix == "NOT" {
			return call("not", typeBoolean, t), err
		}
		zero, _ := literal("0", t.Type) // calculate refuses what is no number
		return calculate(zero, "-", t)
	}
	left, err := c.operand()
	switch op := c.peek(); {
	case err != nil, op == ")":
		return left, err
	case op == "AND", op == "OR":
		terms, err := c.junction(op, left)
		return call(strings.ToLower(op), typeBoolean, terms...), err
	case c.accept("IS"):
		return c.test(left)
	case comparisons[op] == "" && calculations[op] == "" && !slices.Contains(patternOperators, op):
		return left, c.unexpected()
	}
	return c.binary(left, c.next())
}

func (c *Compiler) junction(op string, left Term) (terms []Term, err error) {
	for terms = append(terms, left); err == nil && c.accept(op); {
		var t Term
		t, err = c.operand()
		terms = append(terms, t)
	}
	return terms, err
}

// test reads what follows IS.
func (c *Compiler) test(t Term) (result Term, err error) {
	negated := c.accept("NOT")
	switch word := c.peek(); {
	case t.Text == "":
		err = c.unexpected()
	case c.accept("NULL"):
		result = t.isNull()
	case c.accept("TRUE"), c.accept("FALSE"):
		result, negated = call("distinct", typeBoolean, t, Term{Text: strings.ToLower(word)}), !negated
	case c.accept("DISTINCT") && c.accept("FROM"):
		if result, err = c.operand(); err == nil {
			result, err = comparison(t, "distinct", result)
		}
	default:
		err = c.unexpected()
	}
	if negated {
		result = call("not", typeBoolean, result)
	}
	return result, err
}

func (c *Compiler) binary(left Term, op string) (Term, error) {
	quantifier := map[string]string{"ANY": "or", "ALL": "and"}[c.peek()]
	if quantifier != "" {
		c.next()
	}
	right, err := c.operand()
	switch {
	case err != nil:
		return right, err
	case quantifier == "":
		return applyOperator(left, op, right)
	case right.elements == nil:
		return right, errors.New("it uses ANY or ALL with more than a list")
	}
	tests := make([]Term, len(right.elements))
	for i := 0; i < len(tests) && err == nil; i++ {
		tests[i], err = applyOperator(left, op, right.elements[i])
	}
	return call(quantifier, typeBoolean, tests...), err
}
