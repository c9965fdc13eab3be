package pgexpr

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

const (
	// maxBytes limits an expression and its translation. A space has no room for a longer one.
	maxBytes = 8 << 10
	// maxDepth limits the nesting of parentheses.
	maxDepth = 32
)

// DomainValue is the name under which Translate asks for the column of a domain's check.
const DomainValue = ""

var (
	errTooLarge = errors.New("it is too large")
	errOverflow = errors.New("it computes with integers where an overflow may or may not be an error")
)

// Column is what a translation needs to know of a column.
type Column struct {
	// Field is the name of its field.
	Field string
	// Type is its type, or the base type of its domain, as format_type prints it without a modifier.
	Type string
	// Comparable says that values which PostgreSQL takes as equal are equal in the grid. Otherwise it can only be tested for null.
	Comparable bool
	// ByteOrder says of text that its collation orders by the bytes of UTF-8.
	ByteOrder bool
}

// Condition is a translated expression.
type Condition struct {
	// Text is in the filter language, and Fields are those that it reads.
	Text   string
	Fields []string
	// Computes says that the expression can fail with an overflow. Text is false then, which suits a check but no partial index.
	Computes bool
}

// Translate translates a boolean expression. column describes a column, or says why it cannot be used. An error gives the
// reason as a clause, such as "it uses the function lower".
func Translate(expression string, column func(name string) (Column, error)) (Condition, error) {
	if len(expression) > maxBytes {
		return Condition{}, errTooLarge
	}
	p := &parser{tokens: tokenPattern.FindAllString(expression, -1), column: column}
	v, err := p.condition()
	if err == nil && len(p.tokens) > 0 {
		err = p.unexpected()
	}
	if err != nil {
		return Condition{}, err
	}
	parsed, err := predicate.Parse(strings.Join(append(v.guards, v.text), " and "))
	if err != nil {
		return Condition{}, fmt.Errorf("no filter can say it (%w)", err)
	}
	slices.Sort(p.fields)
	return Condition{Text: parsed.String(), Fields: slices.Compact(p.fields), Computes: len(v.guards) > 0}, nil
}

// parser is a recursive descent that translates as it reads. It needs no precedence, since each operation has its parentheses.
type parser struct {
	tokens
	column func(string) (Column, error)
	fields []string
	depth  int
}

func (p *parser) condition() (value, error) {
	v, err := p.operand()
	if err != nil {
		return v, err
	}
	return v, v.mustBe(typeBoolean)
}

// operand reads a primary with its casts.
func (p *parser) operand() (value, error) {
	p.depth++
	defer func() { p.depth-- }()
	if p.depth > maxDepth {
		return value{}, errTooLarge
	}
	v, err := p.primary()
	for err == nil && p.accept("::") {
		name := p.typeName()
		if p.accept("[") {
			name += arraySuffix
			err = p.expect("]")
		}
		if err == nil {
			v, err = v.cast(name)
		}
	}
	if err == nil && len(v.text) > maxBytes {
		err = errTooLarge
	}
	return v, err
}

func (p *parser) primary() (value, error) {
	switch token := p.peek(); {
	case p.accept("("):
		return p.closed(p.operation)
	case p.accept("ARRAY"):
		return p.array()
	case p.accept("VALUE"):
		return p.field(DomainValue)
	case token == "true", token == "false":
		return value{form: formConstant, typ: typeBoolean, text: p.next()}, nil
	case isQuoted(token, '\''):
		return value{form: formConstant, typ: typeUnknown, text: unquote(p.next(), "'")}, nil
	case token != "" && token[0] >= '0' && token[0] <= '9':
		return number(p.next())
	case isName(token):
		return p.named(p.next())
	}
	return value{}, p.unexpected()
}

// closed reads something that a parenthesis ends.
func (p *parser) closed(read func() (value, error)) (value, error) {
	v, err := read()
	if err != nil {
		return v, err
	}
	return v, p.expect(")")
}

// named reads a column or a call.
func (p *parser) named(name string) (value, error) {
	switch {
	case p.peek() == ".":
		return value{}, errors.New("it uses a function that is not built in")
	case !p.accept("("):
		if isQuoted(name, '"') {
			name = unquote(name, `"`)
		}
		return p.field(name)
	case name != "length" && name != "char_length" && name != "character_length":
		return value{}, fmt.Errorf("it uses the function %s", name)
	}
	v, err := p.closed(p.operand)
	if err != nil {
		return v, err
	}
	return v.length()
}

func (p *parser) field(name string) (value, error) {
	c, err := p.column(name)
	p.fields = append(p.fields, c.Field)
	return value{form: formField, typ: c.Type, text: quote(c.Field, `"`), column: c}, err
}

func (p *parser) array() (value, error) {
	list := value{form: formArray}
	if err := p.expect("["); err != nil {
		return list, err
	}
	for more := true; more; more = p.accept(",") {
		v, err := p.operand()
		if err != nil {
			return list, err
		}
		if v.form != formConstant {
			return list, errors.New("it has a list of more than constants")
		}
		list.typ, list.elements = v.typ+arraySuffix, append(list.elements, v)
	}
	return list, p.expect("]")
}

// operation reads what is between two parentheses.
func (p *parser) operation() (value, error) {
	if p.accept("NOT") {
		v, err := p.condition()
		if err != nil {
			return v, err
		}
		return combine("not %s", v)
	}
	left, err := p.operand()
	switch op := p.peek(); {
	case err != nil, op == ")":
		return left, err
	case op == "AND", op == "OR":
		return p.junction(op, left)
	case p.accept("IS"):
		return p.test(left)
	case slices.Contains([]string{"=", "<>", "<", "<=", ">", ">=", "~~", "!~~", "+", "-", "*"}, op):
		return p.binary(left, p.next())
	}
	return left, p.unexpected()
}

func (p *parser) junction(op string, left value) (value, error) {
	if err := left.mustBe(typeBoolean); err != nil {
		return left, err
	}
	texts, guards := []string{left.text}, left.guards
	for p.accept(op) {
		right, err := p.condition()
		if err != nil {
			return right, err
		}
		texts, guards = append(texts, right.text), slices.Concat(guards, right.guards)
	}
	if op == "OR" && len(guards) > 0 {
		return left, errOverflow
	}
	return condition(strings.Join(texts, " "+op+" "), guards), nil
}

// test reads what follows IS.
func (p *parser) test(v value) (value, error) {
	not := ""
	if p.accept("NOT") {
		not = "not "
	}
	switch word := p.peek(); {
	case v.form != formField:
		return v, errors.New("it applies IS to more than a column")
	case p.accept("NULL"):
		return condition(v.text+" is "+not+"null", nil), nil
	case p.accept("TRUE"), p.accept("FALSE"):
		return condition(fmt.Sprintf("%s(%s is not null and %[2]s = %s)", not, v.text, word), nil), v.mustBe(typeBoolean)
	}
	return v, p.unexpected()
}

func (p *parser) binary(left value, op string) (value, error) {
	if op == "=" && p.accept("ANY") || op == "<>" && p.accept("ALL") {
		list, err := p.operand()
		if err != nil {
			return list, err
		}
		return membership(left, op, list)
	}
	right, err := p.operand()
	switch {
	case err != nil:
		return right, err
	case op == "+", op == "-", op == "*":
		return compute(left, op, right)
	case op == "~~", op == "!~~":
		return match(left, op, right)
	}
	return compare(left, op, right)
}
