package pgexpr

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// tokenPattern matches a string, a quoted name, a word, a number, a cast, an operator, or any other character.
var tokenPattern = regexp.MustCompile(`'(?:[^']|'')*'|"(?:[^"]|"")*"|[A-Za-z_][A-Za-z0-9_$]*|\d+(?:\.\d+)?|::|[-+*/<>=~!@#%^&|?]+|\S`)

// tokens is the rest of an expression. PostgreSQL prints keywords in upper case, and quotes every name that is not in lower case.
type tokens []string

func (t *tokens) peek() string {
	if len(*t) == 0 {
		return ""
	}
	return (*t)[0]
}

func (t *tokens) next() string {
	token := t.peek()
	*t = (*t)[min(1, len(*t)):]
	return token
}

func (t *tokens) accept(token string) bool {
	found := t.peek() == token
	if found {
		t.next()
	}
	return found
}

func (t *tokens) expect(token string) error {
	if !t.accept(token) {
		return t.unexpected()
	}
	return nil
}

func (t *tokens) unexpected() error {
	if t.peek() == "" {
		return errors.New("it ends too early")
	}
	return fmt.Errorf("it uses %.40s", t.peek())
}

// typeName reads a name such as character varying or public."Mood". It leaves a modifier or brackets.
func (t *tokens) typeName() (name string) {
	for isName(t.peek()) || t.peek() == "." {
		if name != "" && t.peek() != "." && !strings.HasSuffix(name, ".") {
			name += " "
		}
		name += t.next()
	}
	return name
}

func isName(token string) bool {
	return isQuoted(token, '"') || token != "" && (token[0] == '_' || token[0] >= 'a' && token[0] <= 'z')
}

func isQuoted(token string, mark byte) bool { return len(token) > 1 && token[0] == mark }

func unquote(token, mark string) string {
	return strings.ReplaceAll(token[1:len(token)-1], mark+mark, mark)
}

func quote(text, mark string) string { return mark + strings.ReplaceAll(text, mark, mark+mark) + mark }
