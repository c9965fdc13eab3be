package strictjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// maxNameBytes is the longest member name, escapes included, that can match a Bound.
const maxNameBytes = 256

// Bound limits the size of a JSON value and of its parts. A zero field is no limit.
type Bound struct {
	Elements int // of the value, if it is an array
	Values   int // in the value at any depth, itself included; excludes the other fields

	Each    *Bound            // applies to every element of an array
	Members map[string]*Bound // applies to members of an object; names match as in encoding/json
}

// Exceeded scans text up to the first element past a limit, and describes it; "" if there is
// none. name stands for the whole text in that description.
//
// Call it before decoding: a decoder builds a whole list, at up to 100 bytes for each "{},",
// before anything can count it. The scan allocates nothing for elements. It does not
// validate: malformed text is left to the decoder, which checks syntax before it allocates.
func (b *Bound) Exceeded(name string, text []byte) (fault string) {
	s := boundScanner{rest: text}
	s.value(name, b)
	return s.fault
}

// boundScanner walks JSON text beside a Bound. It recurses only as deep as the Bound goes.
type boundScanner struct {
	rest  []byte
	fault string
}

func (s *boundScanner) value(name string, b *Bound) {
	switch first := s.peek(); {
	case b == nil:
		s.skip(name, 0)
	case b.Values > 0:
		s.skip(name, b.Values)
	case first == '[':
		s.array(name, b)
	case first == '{':
		s.object(b)
	default:
		s.skip(name, 0)
	}
}

func (s *boundScanner) array(name string, b *Bound) {
	s.token()
	for n := 1; s.more(); n++ {
		if b.Elements > 0 && n > b.Elements {
			s.fail("%s has more than %d elements", name, b.Elements)
			return
		}
		s.value(name, b.Each)
	}
}

func (s *boundScanner) object(b *Bound) {
	s.token()
	for s.more() {
		name, member := b.member(s.token())
		s.value(name, member)
	}
}

// member returns the bound for a quoted member name, or nil.
func (b *Bound) member(quoted []byte) (name string, member *Bound) {
	if len(b.Members) == 0 || len(quoted) > maxNameBytes {
		return "", nil
	}
	plain := bytes.Trim(quoted, `"`)
	if bytes.IndexByte(plain, '\\') >= 0 {
		var unescaped string
		if json.Unmarshal(quoted, &unescaped) != nil {
			return "", nil
		}
		plain = []byte(unescaped)
	}
	for name, member := range b.Members {
		if strings.EqualFold(name, string(plain)) {
			return name, member
		}
	}
	return "", nil
}

// skip passes over one value, which may hold limit values if that is not 0.
func (s *boundScanner) skip(name string, limit int) {
	for depth, values := 0, 0; ; {
		token := s.token()
		switch {
		case len(token) == 0:
			return
		case token[0] == ']', token[0] == '}':
			depth--
		case token[0] == '[', token[0] == '{':
			depth++
			values++
		case depth == 0 || !s.atColon():
			values++
		}
		if limit > 0 && values > limit {
			s.fail("%s holds more than %d values", name, limit)
			return
		}
		if depth <= 0 {
			return
		}
	}
}

// more reports whether the open array or object goes on, and otherwise passes its end.
func (s *boundScanner) more() bool {
	if next := s.peek(); len(s.rest) > 0 && next != ']' && next != '}' {
		return true
	}
	s.token()
	return false
}

// atColon reports whether the last token was a member name.
func (s *boundScanner) atColon() bool {
	rest := bytes.TrimLeft(s.rest, " \t\r\n")
	return len(rest) > 0 && rest[0] == ':'
}

// peek passes white space, commas and colons, and returns the next byte; 0 at the end.
func (s *boundScanner) peek() byte {
	for ; len(s.rest) > 0; s.rest = s.rest[1:] {
		if !separates(s.rest[0]) {
			return s.rest[0]
		}
	}
	return 0
}

// token returns the next bracket, string or literal; nothing at the end.
func (s *boundScanner) token() []byte {
	n := 1
	switch first := s.peek(); {
	case first == '"':
		for ; n < len(s.rest) && s.rest[n] != '"'; n++ {
			if s.rest[n] == '\\' {
				n++
			}
		}
		n++
	case !isBracket(first):
		for n < len(s.rest) && !separates(s.rest[n]) && !isBracket(s.rest[n]) {
			n++
		}
	}
	n = min(n, len(s.rest))
	token := s.rest[:n]
	s.rest = s.rest[n:]
	return token
}

// fail records the fault and ends the scan.
func (s *boundScanner) fail(format, name string, limit int) {
	s.fault, s.rest = fmt.Sprintf(format, name, limit), nil
}

func separates(c byte) bool {
	return c == ',' || c == ':' || c == ' ' || c == '\t' || c == '\r' || c == '\n'
}

func isBracket(c byte) bool { return c == '[' || c == ']' || c == '{' || c == '}' }
