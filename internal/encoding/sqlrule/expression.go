package sqlrule

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxDepth limits the nesting of an expression.
const maxDepth = 128

var errSyntax = errors.New("the expression is malformed")

// encoded is the value of a field before a function such as text or int has read it. Other values are nil, bool, int64,
// float64, decimal.Number and string.
type encoded string

// node is a call, a field or a constant.
type node struct {
	name     string
	function *function
	args     []*node
	field    int // from 1
	constant any
}

// row has the fields of an entry, and the names that $1, $2 and so on stand for.
type row struct {
	names  []string
	fields []byte
}

func parseExpression(text string, fields int) (*node, error) {
	p := parser{rest: text, fields: fields}
	root, err := p.node(0)
	if err == nil && p.rest != "" {
		err = errSyntax
	}
	return root, err
}

type parser struct {
	rest   string
	fields int
}

func (p *parser) accept(token string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, token)
	return found
}

func (p *parser) node(depth int) (*node, error) {
	if quoted, err := strconv.QuotedPrefix(p.rest); err == nil {
		text, err := strconv.Unquote(quoted)
		p.rest = p.rest[len(quoted):]
		return &node{constant: text}, err
	}
	end := strings.IndexAny(p.rest+")", "(,);")
	word := p.rest[:end]
	p.rest = p.rest[end:]
	digits, isField := strings.CutPrefix(word, "$")
	switch n, err := strconv.ParseInt(digits, 10, 64); {
	case err == nil && !isField:
		return &node{constant: n}, nil
	case err == nil && n >= 1 && n <= int64(p.fields):
		return &node{field: int(n)}, nil
	case word == "true", word == "false":
		return &node{constant: word == "true"}, nil
	case word == "null":
		return &node{}, nil
	case depth == maxDepth || !p.accept("("):
		return nil, errSyntax
	}
	return p.call(word, depth)
}

func (p *parser) call(name string, depth int) (*node, error) {
	f, known := functions[name]
	if !known {
		return nil, fmt.Errorf("there is no function %.40q", name)
	}
	call := &node{name: name, function: &f}
	for more := true; more; more = p.accept(", ") {
		arg, err := p.node(depth + 1)
		if err != nil {
			return nil, err
		}
		call.args = append(call.args, arg)
	}
	if !p.accept(")") || f.arity != 0 && f.arity != len(call.args) {
		return nil, errSyntax
	}
	if f.prepare == nil {
		return call, nil
	}
	last := call.args[len(call.args)-1]
	text, ok := last.constant.(string)
	if !ok {
		return nil, errSyntax
	}
	var err error
	last.constant, err = f.prepare(text)
	return call, err
}

func (n *node) eval(r *row) (any, error) {
	switch {
	case n.field != 0:
		if v, ok := msgp.Field(r.fields, r.names[n.field-1]); ok && msgp.KindOf(v) != msgp.Nil {
			return encoded(v), nil
		}
		return nil, nil
	case n.function == nil:
		return n.constant, nil
	case n.function.lazy != nil:
		return n.function.lazy(n.args, r)
	}
	args, null := make([]any, len(n.args)), false
	for i, arg := range n.args {
		var err error
		if args[i], err = arg.eval(r); err != nil {
			return nil, err
		}
		null = null || args[i] == nil
	}
	if null && !n.function.takesNull {
		return nil, nil
	}
	return n.function.apply(args)
}
