package lua

import "strings"

const (
	maxCaptures = 32
	// maxMatchDepth limits the recursion of the matcher, which grows with the items of the pattern.
	maxMatchDepth = 1000

	noMatch = -1
	// The ends of a capture that is not closed yet, and of one that captures a position.
	captureOpen, capturePosition = -1, -2
)

// matcher matches a Lua pattern by backtracking. Every attempt is charged, so a pattern that takes
// exponential time ends at the step limit. In its methods, i is an offset in the text and p one in the
// pattern.
type matcher struct {
	s             *State
	text, pattern string
	captures      []span
	depth         int
}

type span struct{ start, end int }

func (s *State) newMatcher(args []Value) *matcher {
	m := &matcher{s: s, text: s.stringArg(args, 0), pattern: s.stringArg(args, 1)}
	s.Step(len(m.pattern) / 8)
	return m
}

// cutAnchor removes a leading ^ from the pattern, and reports whether there was one.
func (m *matcher) cutAnchor() (anchored bool) {
	m.pattern, anchored = strings.CutPrefix(m.pattern, "^")
	return anchored
}

// matchAt returns the end of the match that starts at i, or noMatch.
func (m *matcher) matchAt(i int) int {
	m.captures = m.captures[:0]
	return m.match(i, 0)
}

func (m *matcher) match(i, p int) int {
	if m.depth++; m.depth > maxMatchDepth {
		m.s.Errorf("pattern too complex")
	}
	m.s.Step(1)
	end := m.matchItems(i, p)
	m.depth--
	return end
}

func (m *matcher) matchItems(i, p int) int {
	for i != noMatch && p < len(m.pattern) {
		m.s.Step(1)
		switch c, next := m.pattern[p], byteAt(m.pattern, p+1); {
		case c == '(' && next == ')':
			return m.openCapture(span{i, capturePosition}, p+2)
		case c == '(':
			return m.openCapture(span{i, captureOpen}, p+1)
		case c == ')':
			return m.closeCapture(i, p+1)
		case c == '$' && p == len(m.pattern)-1:
			if i != len(m.text) {
				return noMatch
			}
			return i
		case c == '%' && next == 'b':
			i, p = m.balanced(i, p+2), p+4
		case c == '%' && next == 'f':
			i, p = m.frontier(i, p+2)
		case c == '%' && isDigit(next):
			i, p = m.backReference(i, int(next)-'1'), p+2
		default:
			end := m.classEnd(p)
			switch byteAt(m.pattern, end) {
			case '*':
				return m.longest(i, i, p, end)
			case '+':
				return m.longest(i, i+1, p, end)
			case '-':
				return m.shortest(i, p, end)
			case '?':
				if m.accepts(i, p, end) {
					if found := m.match(i+1, end+1); found != noMatch {
						return found
					}
				}
				p = end + 1
			default:
				if !m.accepts(i, p, end) {
					return noMatch
				}
				i, p = i+1, end
			}
		}
	}
	return i
}

// byteAt returns text[i], or 0 outside the text.
func byteAt(text string, i int) byte {
	if i < 0 || i >= len(text) {
		return 0
	}
	return text[i]
}

// longest repeats the class at p as often as possible, and gives bytes back down to the offset least.
func (m *matcher) longest(i, least, p, end int) int {
	for m.accepts(i, p, end) {
		i++
	}
	for ; i >= least; i-- {
		if found := m.match(i, end+1); found != noMatch {
			return found
		}
	}
	return noMatch
}

func (m *matcher) shortest(i, p, end int) int {
	for ; ; i++ {
		if found := m.match(i, end+1); found != noMatch || !m.accepts(i, p, end) {
			return found
		}
	}
}

func (m *matcher) openCapture(capture span, p int) int {
	n := len(m.captures)
	if n == maxCaptures {
		m.s.Errorf("too many captures")
	}
	m.captures = append(m.captures, capture)
	found := m.match(capture.start, p)
	if found == noMatch {
		m.captures = m.captures[:n]
	}
	return found
}

func (m *matcher) closeCapture(i, p int) int {
	n := len(m.captures) - 1
	for n >= 0 && m.captures[n].end != captureOpen {
		n--
	}
	if n < 0 {
		m.s.Errorf("invalid pattern capture")
	}
	m.captures[n].end = i
	found := m.match(i, p)
	if found == noMatch {
		m.captures[n].end = captureOpen
	}
	return found
}

func (m *matcher) balanced(i, p int) int {
	if p+1 >= len(m.pattern) {
		m.s.Errorf("unbalanced pattern")
	}
	if i >= len(m.text) || m.text[i] != m.pattern[p] {
		return noMatch
	}
	for open := 1; i+1 < len(m.text); {
		m.s.Step(1)
		switch i++; m.text[i] {
		case m.pattern[p+1]:
			if open--; open == 0 {
				return i + 1
			}
		case m.pattern[p]:
			open++
		}
	}
	return noMatch
}

func (m *matcher) frontier(i, p int) (found, end int) {
	if byteAt(m.pattern, p) != '[' {
		m.s.Errorf("missing '[' after '%%f' in pattern")
	}
	end = m.classEnd(p)
	if set := m.pattern[p+1 : end-1]; inSet(byteAt(m.text, i-1), set) || !inSet(byteAt(m.text, i), set) {
		return noMatch, end
	}
	return i, end
}

func (m *matcher) backReference(i, n int) int {
	if n < 0 || n >= len(m.captures) || m.captures[n].end == captureOpen {
		m.s.Errorf("invalid capture index")
	}
	c := m.captures[n]
	if c.end == capturePosition {
		return noMatch
	}
	if m.s.Step((c.end - c.start) / bytesPerStep); !strings.HasPrefix(m.text[i:], m.text[c.start:c.end]) {
		return noMatch
	}
	return i + c.end - c.start
}

// classEnd returns the end of the class at p: a byte, an escape or a set.
func (m *matcher) classEnd(p int) int {
	switch m.pattern[p] {
	case '%':
		if p+1 == len(m.pattern) {
			m.s.Errorf("malformed pattern (ends with '%%')")
		}
		return p + 2
	case '[':
		first := p + 1
		if byteAt(m.pattern, first) == '^' {
			first++
		}
		for end := first; end < len(m.pattern); end++ {
			switch c := m.pattern[end]; {
			case c == ']' && end > first:
				m.s.Step((end - p) / 4)
				return end + 1
			case c == '%':
				end++
			}
		}
		m.s.Step(len(m.pattern))
		m.s.Errorf("malformed pattern (missing ']')")
	}
	return p + 1
}

// accepts reports whether the text has a byte at i that is in the class from p to end.
func (m *matcher) accepts(i, p, end int) bool {
	if m.s.Step(1 + (end-p)/4); i >= len(m.text) {
		return false
	}
	switch c := m.text[i]; m.pattern[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pattern[p+1])
	case '[':
		return inSet(c, m.pattern[p+1:end-1])
	default:
		return c == m.pattern[p]
	}
}

// inSet reports whether c is in a set, given without its brackets.
func inSet(c byte, set string) bool {
	set, negated := strings.CutPrefix(set, "^")
	found := false
	for !found && set != "" {
		switch {
		case set[0] == '%' && len(set) > 1:
			found, set = inClass(c, set[1]), set[2:]
		case len(set) > 2 && set[1] == '-':
			found, set = set[0] <= c && c <= set[2], set[3:]
		default:
			found, set = c == set[0], set[1:]
		}
	}
	return found != negated
}

// inClass reports whether c matches the escape %class.
func inClass(c, class byte) bool {
	var found bool
	switch class | 0x20 {
	case 'a':
		found = isLetter(c)
	case 'c':
		found = isControl(c)
	case 'd':
		found = isDigit(c)
	case 'l':
		found = isLower(c)
	case 'p':
		found = c > ' ' && c < 0x7f && !isLetter(c) && !isDigit(c)
	case 's':
		found = isSpace(c)
	case 'u':
		found = isUpper(c)
	case 'w':
		found = isLetter(c) || isDigit(c)
	case 'x':
		found = isHexDigit(c)
	case 'z':
		found = c == 0
	default:
		return c == class
	}
	return found != isUpper(class)
}

// capture returns a capture of the match from start to end. Without captures, the first is the whole match.
func (m *matcher) capture(n, start, end int) Value {
	if n >= len(m.captures) {
		if n > 0 {
			m.s.Errorf("invalid capture index")
		}
		return String(m.text[start:end])
	}
	c := m.captures[n]
	switch c.end {
	case captureOpen:
		m.s.Errorf("unfinished capture")
	case capturePosition:
		return Number(c.start + 1)
	}
	return String(m.text[c.start:c.end])
}

func (m *matcher) allCaptures(start, end int) []Value {
	values := make([]Value, max(len(m.captures), 1))
	for n := range values {
		values[n] = m.capture(n, start, end)
	}
	return values
}

// search returns the first match at or after from. end is noMatch if there is none.
func (m *matcher) search(from int, anchored bool) (start, end int) {
	for start = from; start <= len(m.text); start++ {
		if end = m.matchAt(start); end != noMatch || anchored {
			return start, end
		}
	}
	return 0, noMatch
}

// startArg returns the offset at which find or match starts.
func (m *matcher) startArg(args []Value) int {
	return max(0, min(fromStart(m.s.optionalIntArg(args, 2, 1), m.text)-1, len(m.text)))
}

func stringFind(s *State, args []Value) []Value {
	m := s.newMatcher(args)
	from := m.startArg(args)
	if truthy(at(args, 3)) || !strings.ContainsAny(m.pattern, "^$*+?.([%-") {
		i := strings.Index(m.text[from:], m.pattern)
		if i < 0 {
			s.Step((len(m.text) - from) / 8)
			return s.Return(nil)
		}
		s.Step(i / 8)
		return []Value{Number(from + i + 1), Number(from + i + len(m.pattern))}
	}
	start, end := m.search(from, m.cutAnchor())
	if end == noMatch {
		return s.Return(nil)
	}
	results := []Value{Number(start + 1), Number(end)}
	if len(m.captures) > 0 {
		results = append(results, m.allCaptures(start, end)...)
	}
	return results
}

func stringMatch(s *State, args []Value) []Value {
	m := s.newMatcher(args)
	start, end := m.search(m.startArg(args), m.cutAnchor())
	if end == noMatch {
		return s.Return(nil)
	}
	return m.allCaptures(start, end)
}

func stringGmatch(s *State, args []Value) []Value {
	m, from := s.newMatcher(args), 0
	s.Allocate(closureBytes + maxCaptures*stringBytes)
	return s.Return(NewFunction(func(*State, []Value) []Value {
		m.depth = 0 // an earlier call may have ended with an error
		start, end := m.search(from, false)
		if end == noMatch {
			return nil
		}
		from = max(end, start+1)
		return m.allCaptures(start, end)
	}))
}

func stringGsub(s *State, args []Value) []Value {
	m, b := s.newMatcher(args), builder{s: s}
	limit, anchored := s.optionalIntArg(args, 3, len(m.text)+1), m.cutAnchor()
	switch at(args, 2).(type) {
	case String, Number, *Table, *Function:
	default:
		s.argError(2, "string/function/table expected")
	}
	copied, count := 0, 0
	for from := 0; count < limit && (count == 0 || !anchored); count++ {
		start, end := m.search(from, anchored)
		if end == noMatch {
			break
		}
		b.add(m.text[copied:start])
		m.replace(&b, args[2], start, end)
		copied, from = end, max(end, start+1)
	}
	b.add(m.text[copied:])
	return append(b.result(), Number(count))
}

// replace adds the replacement of the match from start to end.
func (m *matcher) replace(b *builder, with Value, start, end int) {
	var v Value
	switch with.(type) {
	case *Table:
		v = m.s.index(position{}, with, m.capture(0, start, end), variable{})
	case *Function:
		v = m.s.callFirst(with, m.allCaptures(start, end)...)
	default:
		m.expand(b, Describe(with), start, end)
		return
	}
	switch text, ok := Text(v); {
	case ok:
		b.add(text)
	case truthy(v):
		m.s.Errorf("invalid replacement value (a %s)", typeOf(v))
	default:
		b.add(m.text[start:end])
	}
}

// expand adds a template in which %0 to %9 stand for the match and its captures.
func (m *matcher) expand(b *builder, template string, start, end int) {
	m.s.Step(len(template))
	for i := 0; i < len(template); i++ {
		c := template[i]
		if c != '%' {
			b.addByte(c)
			continue
		}
		i++
		switch c = byteAt(template, i); {
		case c == '0':
			b.add(m.text[start:end])
		case isDigit(c):
			b.add(Describe(m.capture(int(c-'1'), start, end)))
		default:
			b.addByte(c)
		}
	}
}
