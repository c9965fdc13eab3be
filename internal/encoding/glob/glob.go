// Package glob matches the patterns of Redis against keys and channel names, in linear time.
package glob

import "bytes"

// maxTokens is the maximum number of bytes that a pattern can require and still match, because
// no key is longer.
const maxTokens = 1024

// Glob is a compiled pattern. * matches any run of bytes, ? matches any byte,
// [abc], [a-z] and [^a] match one byte of a set, and \ escapes the next byte.
//
// Matching is a bit-parallel NFA simulation (Baeza-Yates and Gonnet, "A new approach to text
// searching", 1992). A backtracking matcher would let a client choose a pattern that costs the
// product of the pattern and key lengths, or worse, for every key. Here each byte of a key costs
// one step per 64 characters of the pattern, whatever they contain.
//
// A Glob is immutable and safe for concurrent use.
type Glob struct {
	prefix []byte // the literal bytes at the start of the pattern
	any    bool   // the pattern accepts anything after prefix
	never  bool   // no key is long enough

	// Unless any is set, the rest of the pattern is a sequence of tokens that each match one byte.
	// Bit i means that the first i tokens have matched.
	tokens int
	words  int      // ⌈(tokens+1)/64⌉
	takes  []uint64 // takes[c*words:] has bit i if token i matches byte c
	stars  []uint64 // bit i is set if a star precedes token i, or ends the pattern
}

// Compile compiles a pattern. Every pattern is valid: an unclosed set extends to the end of the
// pattern, and a trailing \ is a literal.
func Compile(pattern []byte) *Glob {
	g := &Glob{}
	pattern = g.takePrefix(pattern)
	if len(pattern) > 0 && len(bytes.Trim(pattern, "*")) == 0 {
		g.any = true
		return g
	}
	g.tokens = countTokens(pattern)
	if len(g.prefix)+g.tokens > maxTokens {
		*g = Glob{never: true}
		return g
	}
	g.words = g.tokens/64 + 1
	g.takes = make([]uint64, 256*g.words)
	g.stars = make([]uint64, g.words)
	at := 0
	for len(pattern) > 0 {
		if pattern[0] == '*' {
			g.stars[at/64] |= 1 << (at % 64)
			pattern = pattern[1:]
			continue
		}
		var set byteSet
		set, pattern = nextToken(pattern)
		for c := range 256 {
			if set.has(byte(c)) {
				g.takes[c*g.words+at/64] |= 1 << (at % 64)
			}
		}
		at++
	}
	return g
}

// Prefix returns the literal bytes that every match of a pattern starts with.
func Prefix(pattern string) string {
	var g Glob
	g.takePrefix([]byte(pattern))
	return string(g.prefix)
}

// takePrefix moves the leading literal bytes to prefix, and returns the rest of the pattern.
func (g *Glob) takePrefix(pattern []byte) []byte {
	for len(pattern) > 0 {
		switch c := pattern[0]; {
		case c == '*' || c == '?' || c == '[':
			return pattern
		case c == '\\' && len(pattern) > 1:
			g.prefix = append(g.prefix, pattern[1])
			pattern = pattern[2:]
		default:
			g.prefix = append(g.prefix, c)
			pattern = pattern[1:]
		}
	}
	return nil
}

// Match reports whether the whole key matches the pattern.
func (g *Glob) Match(key []byte) bool {
	matched, _ := g.match(key)
	return matched
}

// match also returns the steps taken, which are bounded by the length of the
// key times the words of the pattern.
func (g *Glob) match(key []byte) (matched bool, steps int) {
	rest, ok := bytes.CutPrefix(key, g.prefix)
	if !ok || g.never {
		return false, 0
	}
	if g.any {
		return true, 0
	}
	var states [maxTokens/64 + 1]uint64
	states[0] = 1
	for _, c := range rest {
		takes := g.takes[int(c)*g.words:][:g.words]
		carry, alive := uint64(0), uint64(0)
		for i := range takes {
			forward := states[i] & takes[i]
			stay := states[i] & g.stars[i]
			states[i] = forward<<1 | carry | stay
			carry = forward >> 63
			alive |= states[i]
		}
		steps += g.words
		if alive == 0 {
			return false, steps
		}
	}
	return states[g.tokens/64]>>(g.tokens%64)&1 == 1, steps
}

// byteSet is a set of bytes.
type byteSet [4]uint64

func (s *byteSet) add(c byte)     { s[c/64] |= 1 << (c % 64) }
func (s byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 == 1 }

func (s *byteSet) addRange(from, to byte) {
	for c := int(min(from, to)); c <= int(max(from, to)); c++ {
		s.add(byte(c))
	}
}

func (s byteSet) complement() byteSet {
	for i := range s {
		s[i] = ^s[i]
	}
	return s
}

func countTokens(pattern []byte) int {
	n := 0
	for len(pattern) > 0 {
		if pattern[0] == '*' {
			pattern = pattern[1:]
			continue
		}
		_, pattern = nextToken(pattern)
		n++
	}
	return n
}

// nextToken parses one token other than a star. It returns the bytes that the token matches, and
// the rest of the pattern.
func nextToken(pattern []byte) (byteSet, []byte) {
	var set byteSet
	switch c := pattern[0]; {
	case c == '?':
		return set.complement(), pattern[1:]
	case c == '[':
		return nextSet(pattern[1:])
	case c == '\\' && len(pattern) > 1:
		set.add(pattern[1])
		return set, pattern[2:]
	default:
		set.add(c)
		return set, pattern[1:]
	}
}

// nextSet parses a set, starting after its '['.
func nextSet(pattern []byte) (byteSet, []byte) {
	var set byteSet
	not := len(pattern) > 0 && pattern[0] == '^'
	if not {
		pattern = pattern[1:]
	}
	for len(pattern) > 0 && pattern[0] != ']' {
		switch {
		case pattern[0] == '\\' && len(pattern) >= 2:
			set.add(pattern[1])
			pattern = pattern[2:]
		case len(pattern) >= 3 && pattern[1] == '-':
			set.addRange(pattern[0], pattern[2])
			pattern = pattern[3:]
		default:
			set.add(pattern[0])
			pattern = pattern[1:]
		}
	}
	if len(pattern) > 0 { // the ']'
		pattern = pattern[1:]
	}
	if not {
		set = set.complement()
	}
	return set, pattern
}
