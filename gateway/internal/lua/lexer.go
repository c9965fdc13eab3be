package lua

import (
	"fmt"
	"strings"
)

// The kinds of tokens that have a value. The kind of a keyword or an operator is its text.
const (
	tokenName   = "<name>"
	tokenNumber = "<number>"
	tokenString = "<string>"
	tokenEnd    = "<eof>"
)

// SyntaxError is the error of [Compile]. Its text is that of Lua.
type SyntaxError struct{ message string }

func (e *SyntaxError) Error() string { return e.message }

type token struct {
	kind  string
	text  string // as it is quoted in an error
	value Value  // of a number or a string
}

// lexer splits a source into tokens. It reports an error as a panic with a *SyntaxError.
type lexer struct {
	chunk  string
	source string
	offset int
	line   int
}

func (l *lexer) failNear(message, near string) {
	near, _, _ = strings.Cut(near, "\x00")
	panic(&SyntaxError{fmt.Sprintf("%s:%d: %s near '%s'", l.chunk, l.line, message, near)})
}

// peek returns the byte n places ahead, or 0 beyond the end.
func (l *lexer) peek(n int) byte {
	if l.offset+n < len(l.source) {
		return l.source[l.offset+n]
	}
	return 0
}

func (l *lexer) atEnd() bool { return l.offset >= len(l.source) }

func (l *lexer) skipWhile(accepts func(byte) bool) {
	for !l.atEnd() && accepts(l.source[l.offset]) {
		l.offset++
	}
}

// skipNewline skips a line break in any of its four forms, and reports whether there was one.
func (l *lexer) skipNewline() bool {
	c := l.peek(0)
	if !isNewline(c) {
		return false
	}
	if l.offset++; isNewline(l.peek(0)) && l.peek(0) != c {
		l.offset++
	}
	l.line++
	return true
}

func (l *lexer) skipBlanks() {
	for {
		switch {
		case l.skipNewline():
		case isSpace(l.peek(0)):
			l.offset++
		case l.peek(0) == '-' && l.peek(1) == '-':
			l.offset += 2
			if level, ok := l.longBracket('['); ok {
				l.longString(level, "comment")
			} else {
				l.skipWhile(func(c byte) bool { return !isNewline(c) })
			}
		default:
			return
		}
	}
}

func (l *lexer) scan() token {
	l.skipBlanks()
	start, c := l.offset, l.peek(0)
	switch {
	case l.atEnd():
		return token{kind: tokenEnd, text: tokenEnd}
	case isDigit(c), c == '.' && isDigit(l.peek(1)):
		return l.number()
	case isNameByte(c):
		l.skipWhile(isNameByte)
		text := l.source[start:l.offset]
		if isKeyword(text) {
			return token{kind: text, text: text}
		}
		return token{kind: tokenName, text: text}
	case c == '"', c == '\'':
		return l.quotedString(c)
	case c == '[':
		level, ok := l.longBracket('[')
		if ok {
			text := l.longString(level, "string")
			return token{kind: tokenString, text: l.source[start:l.offset], value: String(text)}
		}
		if level > 0 {
			l.failNear("invalid long string delimiter", l.source[start:start+1+level])
		}
	case c == '.' && l.peek(1) == '.':
		if l.offset++; l.peek(1) == '.' {
			l.offset++
		}
	case l.peek(1) == '=' && strings.IndexByte("=~<>", c) >= 0:
		l.offset++
	case isControl(c):
		l.offset++
		return token{kind: "char", text: fmt.Sprintf("char(%d)", c)}
	}
	l.offset++
	return token{kind: l.source[start:l.offset], text: l.source[start:l.offset]}
}

func (l *lexer) number() token {
	start := l.offset
	l.skipWhile(func(c byte) bool { return isDigit(c) || c == '.' })
	if l.peek(0)|0x20 == 'e' && (l.peek(1) == '+' || l.peek(1) == '-') {
		l.offset += 2
	}
	l.skipWhile(isNameByte)
	text := l.source[start:l.offset]
	n, ok := parseNumber(text)
	if !ok {
		l.failNear("malformed number", text)
	}
	return token{kind: tokenNumber, text: text, value: n}
}

func (l *lexer) quotedString(quote byte) token {
	text := []byte{quote}
	for l.offset++; l.peek(0) != quote; {
		switch c := l.peek(0); {
		case l.atEnd():
			l.failNear("unfinished string", tokenEnd)
		case isNewline(c):
			l.failNear("unfinished string", string(text))
		case c == '\\':
			l.offset++
			text = l.appendEscape(text)
		default:
			text = append(text, c)
			l.offset++
		}
	}
	l.offset++
	quoted := string(append(text, quote))
	return token{kind: tokenString, text: quoted, value: String(quoted[1 : len(quoted)-1])}
}

// appendEscape appends the byte that the sequence after a backslash stands for.
func (l *lexer) appendEscape(text []byte) []byte {
	c := l.peek(0)
	switch {
	case l.skipNewline():
		return append(text, '\n')
	case isDigit(c):
		n := 0
		for end := l.offset + 3; l.offset < end && isDigit(l.peek(0)); l.offset++ {
			n = 10*n + int(l.peek(0)-'0')
		}
		if n > 255 {
			l.failNear("escape sequence too large", string(text))
		}
		return append(text, byte(n))
	}
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		c = "\a\b\f\n\r\t\v"[i]
	}
	l.offset++
	return append(text, c)
}

// longBracket reports whether the source continues with a long bracket, such as [==[, and counts its
// equal signs.
func (l *lexer) longBracket(bracket byte) (level int, ok bool) {
	if l.peek(0) != bracket {
		return 0, false
	}
	for l.peek(1+level) == '=' {
		level++
	}
	return level, l.peek(1+level) == bracket
}

// longString reads a string or a comment that starts with a long bracket.
func (l *lexer) longString(level int, what string) []byte {
	l.offset += level + 2
	l.skipNewline()
	var text []byte
	for !l.atEnd() {
		if n, ok := l.longBracket(']'); ok && n == level {
			l.offset += level + 2
			return text
		}
		if level == 0 && l.peek(0) == '[' && l.peek(1) == '[' {
			l.failNear("nesting of [[...]] is deprecated", "[")
		}
		if l.skipNewline() {
			text = append(text, '\n')
		} else {
			text = append(text, l.peek(0))
			l.offset++
		}
	}
	l.failNear("unfinished long "+what, tokenEnd)
	return nil
}

func isKeyword(name string) bool {
	switch name {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not",
		"or", "repeat", "return", "then", "true", "until", "while":
		return true
	}
	return false
}

func isNewline(c byte) bool  { return c == '\n' || c == '\r' }
func isSpace(c byte) bool    { return c == ' ' || c >= '\t' && c <= '\r' }
func isControl(c byte) bool  { return c < ' ' || c == 0x7f }
func isDigit(c byte) bool    { return c >= '0' && c <= '9' }
func isHexDigit(c byte) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }
func isLower(c byte) bool    { return c >= 'a' && c <= 'z' }
func isUpper(c byte) bool    { return c >= 'A' && c <= 'Z' }
func isLetter(c byte) bool   { return isLower(c) || isUpper(c) }
func isNameByte(c byte) bool { return isLetter(c) || isDigit(c) || c == '_' }
