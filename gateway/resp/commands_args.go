package resp

import (
	"cmp"
	"math"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

const (
	textNegative   = "ERR value is out of range, must be positive"
	textOutOfRange = "ERR value is out of range"
	textNoSuchKey  = "ERR no such key"
)

// argReader parses the arguments of a command from left to right. Its first error is sticky, so a parser
// needs no checks between its steps.
type argReader struct {
	rest    [][]byte
	refusal string // the error reply, or empty

	// These are set for a command on one structure.
	cs      *connState
	command Command
	key     []byte
	// probe is set by keyFirst.
	probe structure.Request
}

func (a *argReader) fail(text string) { a.refusal = cmp.Or(a.refusal, text) }

func (a *argReader) failIf(condition bool, text string) {
	if condition {
		a.fail(text)
	}
}

// keyFirst marks the point at which Redis looks at the key. If a later argument is wrong, the outcome of probe takes
// priority over that error.
func (a *argReader) keyFirst(probe structure.Request) {
	if a.refusal == "" {
		a.probe = probe
	}
}

// now returns the time of day in milliseconds since 1970.
func (a *argReader) now() int64 { return a.cs.now().UnixMilli() }

// more reports whether there are arguments left, and no error.
func (a *argReader) more() bool { return a.refusal == "" && len(a.rest) > 0 }

// end refuses any remaining argument.
func (a *argReader) end() { a.failIf(len(a.rest) > 0, textSyntax) }

func (a *argReader) next() (arg []byte) {
	if len(a.rest) == 0 {
		a.fail(textSyntax)
		return nil
	}
	arg, a.rest = a.rest[0], a.rest[1:]
	return arg
}

// word consumes the next argument if it is the given word, which is in upper case.
func (a *argReader) word(word string) bool { return a.option(word, 0) }

// option is word for an option that is followed by at least so many arguments.
func (a *argReader) option(word string, values int) bool {
	if len(a.rest) <= values || !isWord(a.rest[0], word) {
		return false
	}
	a.rest = a.rest[1:]
	return true
}

// either consumes one of two words, and reports whether it is the second.
func (a *argReader) either(first, second string) bool {
	if a.word(second) {
		return true
	}
	a.failIf(!a.word(first), textSyntax)
	return false
}

func (a *argReader) int() int64 { return a.atLeast(math.MinInt64, textNotInteger) }

// atLeast consumes an integer. text is the error if it is none, or too small.
func (a *argReader) atLeast(least int64, text string) int64 {
	n, ok := integer(a.next())
	a.failIf(!ok || n < least, text)
	return n
}

// signedCount consumes an integer whose negation is one too.
func (a *argReader) signedCount() int64 {
	n := a.int()
	a.failIf(n == math.MinInt64, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
	return n
}

func (a *argReader) float(text string) float64 {
	f, ok := parseFloat(a.next())
	a.failIf(!ok, text)
	return f
}

// several consumes n arguments. text is the error if there are fewer.
func (a *argReader) several(n int64, text string) (args [][]byte) {
	if n < 0 || n > int64(len(a.rest)) {
		a.fail(text)
		return nil
	}
	args, a.rest = a.rest[:n], a.rest[n:]
	return args
}

func textArity(name string) string { return "ERR wrong number of arguments for '" + name + "' command" }
