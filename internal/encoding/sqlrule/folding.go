package sqlrule

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// What lower() does depends on the server's locale and on its version of Unicode. So a reader has the server lower a [Sample],
// and [Folding] describes the answer as "ascii" or "unicode" followed by its exceptions. The tables of Go are used only
// for blocks that no longer change, since all replicas must agree.

const (
	// maxExceptions limits the runs in which a server may differ.
	maxExceptions = 64
	// lastCased is the end of the planes that have letters with a case.
	lastCased = 0x1ffff
	// contextSample shows whether a letter depends on its neighbours, as Σ does at the end of a word under ICU.
	contextSample = " AΣ AΣA"
)

// run adds delta to every step-th code point from first to last.
type run struct{ first, last, step, delta rune }

func (x run) has(r rune) bool { return r >= x.first && r <= x.last && (r-x.first)%x.step == 0 }

// otherCapitals has the capitals of Unicode 14 and 15 that sqltype.SimpleLower leaves alone.
var otherCapitals = []run{
	{0x10a0, 0x10c5, 1, 7264}, {0x10c7, 0x10c7, 1, 7264}, {0x10cd, 0x10cd, 1, 7264}, {0x13a0, 0x13ef, 1, 38864}, {0x13f0, 0x13f5, 1, 8},
	{0x1c90, 0x1cba, 1, -3008}, {0x1cbd, 0x1cbf, 1, -3008}, {0x2132, 0x2132, 1, 28}, {0x2160, 0x216f, 1, 16}, {0x2183, 0x2183, 1, 1},
	{0x24b6, 0x24cf, 1, 26}, {0x2c00, 0x2c2f, 1, 48}, {0x2c60, 0x2c60, 1, 1}, {0x2c62, 0x2c62, 1, -10743}, {0x2c63, 0x2c63, 1, -3814},
	{0x2c64, 0x2c64, 1, -10727}, {0x2c67, 0x2c6b, 2, 1}, {0x2c6d, 0x2c6d, 1, -10780}, {0x2c6e, 0x2c6e, 1, -10749}, {0x2c6f, 0x2c6f, 1, -10783},
	{0x2c70, 0x2c70, 1, -10782}, {0x2c72, 0x2c72, 1, 1}, {0x2c75, 0x2c75, 1, 1}, {0x2c7e, 0x2c7f, 1, -10815}, {0x2c80, 0x2ce2, 2, 1},
	{0x2ceb, 0x2ced, 2, 1}, {0x2cf2, 0x2cf2, 1, 1}, {0xa640, 0xa66c, 2, 1}, {0xa680, 0xa69a, 2, 1}, {0xa722, 0xa72e, 2, 1},
	{0xa732, 0xa76e, 2, 1}, {0xa779, 0xa77b, 2, 1}, {0xa77d, 0xa77d, 1, -35332}, {0xa77e, 0xa786, 2, 1}, {0xa78b, 0xa78b, 1, 1},
	{0xa78d, 0xa78d, 1, -42280}, {0xa790, 0xa792, 2, 1}, {0xa796, 0xa7a8, 2, 1}, {0xa7aa, 0xa7aa, 1, -42308}, {0xa7ab, 0xa7ab, 1, -42319},
	{0xa7ac, 0xa7ac, 1, -42315}, {0xa7ad, 0xa7ad, 1, -42305}, {0xa7ae, 0xa7ae, 1, -42308}, {0xa7b0, 0xa7b0, 1, -42258}, {0xa7b1, 0xa7b1, 1, -42282},
	{0xa7b2, 0xa7b2, 1, -42261}, {0xa7b3, 0xa7b3, 1, 928}, {0xa7b4, 0xa7c2, 2, 1}, {0xa7c4, 0xa7c4, 1, -48}, {0xa7c5, 0xa7c5, 1, -42307},
	{0xa7c6, 0xa7c6, 1, -35384}, {0xa7c7, 0xa7c9, 2, 1}, {0xa7d0, 0xa7d0, 1, 1}, {0xa7d6, 0xa7d8, 2, 1}, {0xa7f5, 0xa7f5, 1, 1},
	{0xff21, 0xff3a, 1, 32}, {0x10400, 0x10427, 1, 40}, {0x104b0, 0x104d3, 1, 40}, {0x10570, 0x1057a, 1, 39}, {0x1057c, 0x1058a, 1, 39},
	{0x1058c, 0x10592, 1, 39}, {0x10594, 0x10595, 1, 39}, {0x10c80, 0x10cb2, 1, 64}, {0x118a0, 0x118bf, 1, 32}, {0x16e40, 0x16e5f, 1, 32},
	{0x1e900, 0x1e921, 1, 34},
}

// folding maps each letter to its lower case.
type folding struct {
	ascii bool
	runs  []run // the exceptions come first
}

// Sample returns the text that [Folding] needs in lower case. It has all code points that can have a case.
func Sample() string {
	var b strings.Builder
	for r := rune(1); r <= lastCased; r++ {
		if utf8.ValidRune(r) {
			b.WriteRune(r)
		}
	}
	return b.String() + contextSample
}

// Folding returns the second argument of the function lower for a server that has made this of the [Sample]. It is empty
// if the server does not map letters one by one, or is far from both ASCII and Unicode.
func Folding(lowered string) string {
	sample := Sample()
	given, got := []rune(sample), []rune(lowered)
	if len(given) != len(got) {
		return ""
	}
	text := "unicode"
	if got['Ä'-1] == 'Ä' {
		text = "ascii"
	}
	base, _ := parseFolding(text) // it is one of the two
	var exceptions []run
	for i, r := range given[:len(given)-utf8.RuneCountInString(contextSample)] {
		switch last := len(exceptions) - 1; {
		case base.of(r) == got[i]:
		case last >= 0 && exceptions[last].last == r-1 && exceptions[last].delta == got[i]-r:
			exceptions[last].last = r
		default:
			exceptions = append(exceptions, run{r, r, 1, got[i] - r})
		}
	}
	for _, x := range exceptions {
		text += fmt.Sprintf(" %x-%x:%d", x.first, x.last, x.delta)
	}
	if f, err := parseFolding(text); err != nil || f.lower(sample) != lowered {
		return ""
	}
	return text
}

func parseFolding(text string) (*folding, error) {
	words := strings.Split(text, " ")
	f := &folding{ascii: words[0] == "ascii"}
	if !f.ascii && words[0] != "unicode" || len(words) > 1+maxExceptions {
		return nil, errors.New("the case folding is unknown")
	}
	for _, word := range words[1:] {
		x := run{step: 1}
		if _, err := fmt.Sscanf(word, "%x-%x:%d", &x.first, &x.last, &x.delta); err != nil {
			return nil, fmt.Errorf("the case folding has %.20q: %w", word, err)
		}
		f.runs = append(f.runs, x)
	}
	if !f.ascii {
		f.runs = append(f.runs, otherCapitals...)
	}
	return f, nil
}

func (f *folding) lower(text string) string { return strings.Map(f.of, text) }

func (f *folding) of(r rune) rune {
	for _, x := range f.runs {
		if x.has(r) {
			return r + x.delta
		}
	}
	if f.ascii && r > unicode.MaxASCII {
		return r
	}
	return sqltype.SimpleLower(r)
}

// pattern returns a LIKE pattern of at most maxBytes. Under sqltype.AsSimpleLower it matches every text with this lower case, and few others.
func (f *folding) pattern(lowered string, maxBytes int) string {
	var b []byte
	for _, r := range lowered {
		switch {
		case len(b)+utf8.UTFMax >= maxBytes:
			return string(b) + "%"
		case slices.ContainsFunc(f.runs, func(x run) bool { return x.has(r - x.delta) }):
			b = append(b, '_')
		case r == '%', r == '_', r == '\\':
			b = append(b, '\\', byte(r))
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return string(b)
}
