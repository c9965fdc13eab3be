package predicate

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxPattern bounds a pattern in bytes, because matching may take its length times that of the text.
const maxPattern = 256

// like reads a pattern. One that is a whole value or a prefix becomes that condition, which an index serves.
func (p *parser) like(left term) (cond, *Error) {
	pattern, err := p.operand()
	if err != nil {
		return cond{}, err
	}
	text, _ := content(pattern.value)
	start, open := strings.CutSuffix(string(text), "%")
	if classOf(pattern.value) != classString || strings.ContainsAny(start, `%_\`) {
		return patterned(opLike, left, pattern)
	}
	fixed := term{op: termConstant, value: appendText(start)}
	if open {
		return beginning(left, fixed)
	}
	c, err := comparison(opEq, left, fixed)
	c.wholePattern = c.op == opEq
	return c, err
}

func (p *parser) ilike(left term) (cond, *Error) {
	pattern, err := p.operand()
	if err != nil {
		return cond{}, err
	}
	return patterned(opILike, left, pattern)
}

// patterned builds a like or an ilike, or their negation.
func patterned(op condOp, left, pattern term) (cond, *Error) {
	text, _ := content(pattern.value)
	switch escapes := len(text) - len(strings.TrimRight(string(text), `\`)); {
	case classOf(pattern.value) != classString:
		return cond{}, refuse("write a pattern such as '%abc%'", "a pattern is a string")
	case left.op != termField:
		return cond{}, refuse("put the name of a field before `like`", "only a field is matched with a pattern")
	case len(text) > maxPattern:
		return cond{}, refuse("use a shorter one", "a pattern of %d bytes, more than %d", len(text), maxPattern)
	case escapes%2 == 1:
		return cond{}, refuse(`write \\ for a backslash`, `the pattern ends in \`)
	case (op == opLike || op == opNotLike) && !strings.ContainsAny(strings.TrimSuffix(string(text), "%"), `%_\`):
		return cond{}, refuse("encode it with Append", "the pattern is not in normal form")
	}
	return cond{op: op, left: left, right: pattern}, nil
}

// likes decides a pattern condition. It is unknown unless v is a string or bytes.
func likes(op condOp, v, pattern []byte) bool {
	text, known := content(v)
	pattern, _ = content(pattern)
	return known && matchPattern(text, pattern, op == opILike || op == opNotILike) == (op == opLike || op == opILike)
}

// matchPattern is the iterative wildcard match: after a mismatch, the latest % takes one more character.
func matchPattern(text, pattern []byte, fold bool) bool {
	var retryText, retryPattern []byte
	canRetry := false
	for len(text) > 0 {
		if len(pattern) > 0 && pattern[0] == '%' {
			pattern = pattern[1:]
			retryText, retryPattern, canRetry = text, pattern, true
			continue
		}
		have, n := nextCharacter(text, fold)
		if len(pattern) > 0 {
			wild := pattern[0] == '_'
			if pattern[0] == '\\' {
				pattern = pattern[1:]
			}
			if want, m := nextCharacter(pattern, fold); wild || want == have {
				text, pattern = text[n:], pattern[m:]
				continue
			}
		}
		if !canRetry {
			return false
		}
		_, n = nextCharacter(retryText, false)
		retryText = retryText[n:]
		text, pattern = retryText, retryPattern
	}
	for len(pattern) > 0 && pattern[0] == '%' {
		pattern = pattern[1:]
	}
	return len(pattern) == 0
}

// nextCharacter returns the first character of b and its size. A byte that is not UTF-8 equals only itself.
//
// Case is folded only in the Latin, Greek, Cyrillic and Armenian blocks, which are complete. Unicode still
// adds letters to others, so replicas that were built with different versions of Go could disagree there.
func nextCharacter(b []byte, fold bool) (r rune, size int) {
	switch r, size = utf8.DecodeRune(b); {
	case r == utf8.RuneError && size == 1:
		return -rune(b[0]), 1
	case fold && (r < 0x590 || r >= 0x1e00 && r < 0x2000):
		return unicode.ToLower(unicode.ToUpper(r)), size
	}
	return r, size
}
