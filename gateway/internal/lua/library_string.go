package lua

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

func stringLibrary() *Table {
	return NewLibrary(map[string]Native{
		"byte": stringByte, "char": stringChar, "rep": stringRep, "format": stringFormat,
		"find": stringFind, "match": stringMatch, "gmatch": stringGmatch, "gfind": stringGmatch, "gsub": stringGsub,
		"len": func(s *State, args []Value) []Value { return s.Return(Number(len(s.stringArg(args, 0)))) },
		"sub": func(s *State, args []Value) []Value {
			return s.Return(String(substring(s.stringArg(args, 0), s.intArg(args, 1), s.optionalIntArg(args, 2, -1))))
		},
		"reverse": transform(slices.Reverse[[]byte]),
		"lower":   transform(func(b []byte) { flipCase(b, isUpper) }),
		"upper":   transform(func(b []byte) { flipCase(b, isLower) }),
	})
}

// substring returns the bytes from first to last, counted from 1, or from the end if they are negative.
func substring(text string, first, last int) string {
	first, last = max(fromStart(first, text), 1), min(fromStart(last, text), len(text))
	if first > last {
		return ""
	}
	return text[first-1 : last]
}

func fromStart(i int, text string) int {
	if i < 0 {
		return max(i+len(text)+1, 0)
	}
	return i
}

// transform returns a function that changes a copy of its argument.
func transform(change func([]byte)) Native {
	return func(s *State, args []Value) []Value {
		b := builder{s: s}
		b.add(s.stringArg(args, 0))
		change(b.bytes)
		return b.result()
	}
}

func flipCase(b []byte, flips func(byte) bool) {
	for i, c := range b {
		if flips(c) {
			b[i] ^= 0x20
		}
	}
}

func stringByte(s *State, args []Value) []Value {
	text, first := s.stringArg(args, 0), s.optionalIntArg(args, 1, 1)
	text = substring(text, first, s.optionalIntArg(args, 2, first))
	if len(text)+len(args) > maxResults {
		s.Errorf("stack overflow (string slice too long)")
	}
	s.Step(len(text))
	values := make([]Value, len(text))
	for i := range values {
		values[i] = Number(text[i])
	}
	return values
}

func stringChar(s *State, args []Value) []Value {
	b := builder{s: s}
	for i := range args {
		c := s.intArg(args, i)
		if c < 0 || c > math.MaxUint8 {
			s.argError(i, "invalid value")
		}
		b.addByte(byte(c))
	}
	return b.result()
}

func stringRep(s *State, args []Value) []Value {
	text, n := s.stringArg(args, 0), max(s.intArg(args, 1), 0)
	s.Allocate(len(text) * n)
	return s.Return(String(strings.Repeat(text, n)))
}

// formatSpec is a conversion of string.format.
type formatSpec struct {
	flags     string
	width     int
	precision int // -1 if there is none
	verb      byte
}

func stringFormat(s *State, args []Value) []Value {
	format, b := s.stringArg(args, 0), builder{s: s}
	for i := 0; ; {
		s.Step(formatSteps)
		literal, rest, found := strings.Cut(format, "%")
		if b.add(literal); !found {
			return b.result()
		}
		if format, found = strings.CutPrefix(rest, "%"); found {
			b.addByte('%')
			continue
		}
		if i++; i >= len(args) {
			s.argError(i, "no value")
		}
		var spec formatSpec
		if spec, format = s.parseFormat(rest); spec.verb == 'q' {
			b.addQuoted(s.stringArg(args, i))
		} else {
			b.add(s.formatArg(spec, args, i))
		}
	}
}

// parseFormat parses the conversion that follows a percent sign.
func (s *State) parseFormat(format string) (spec formatSpec, rest string) {
	const flags = "-+ #0"
	rest = strings.TrimLeft(format, flags)
	if spec.flags = format[:len(format)-len(rest)]; len(spec.flags) > len(flags) {
		s.Errorf("invalid format (repeated flags)")
	}
	number := func() (n int) {
		for digits := 0; rest != "" && isDigit(rest[0]); digits++ {
			if digits == 2 {
				s.Errorf("invalid format (width or precision too long)")
			}
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	spec.width, spec.precision = number(), -1
	if strings.HasPrefix(rest, ".") {
		rest = rest[1:]
		spec.precision = number()
	}
	if rest == "" || strings.IndexByte("cdiouxXeEfgGqs", rest[0]) < 0 {
		s.Errorf("invalid option '%%%s' to 'format'", rest[:min(len(rest), 1)])
	}
	spec.verb = rest[0]
	return spec, rest[1:]
}

// formatArg formats an argument as C's sprintf does.
func (s *State) formatArg(spec formatSpec, args []Value, i int) string {
	if spec.verb == 's' {
		const unformatted = 100 // Lua copies a string of this length, including its zero bytes
		text := s.stringArg(args, i)
		if spec.precision >= 0 {
			text = text[:min(len(text), spec.precision)]
		}
		if len(text) < unformatted {
			text, _, _ = strings.Cut(text, "\x00")
		}
		return spec.pad("", text, false)
	}
	f := s.numberArg(args, i)
	n := Number(f).Int()
	switch spec.verb {
	case 'c':
		text, _, _ := strings.Cut(spec.pad("", string([]byte{byte(n)}), false), "\x00")
		return text
	case 'd', 'i':
		return spec.integer(spec.sign(n < 0), strings.TrimPrefix(strconv.FormatInt(n, 10), "-"))
	case 'o', 'u', 'x', 'X':
		if f >= 1<<63 && f < 1<<64 {
			return spec.unsigned(uint64(f))
		}
		return spec.unsigned(uint64(n))
	}
	text := spec.float(math.Abs(f))
	if s.Step(formatSteps * len(text)); isUpper(spec.verb) {
		text = strings.ToUpper(text)
	}
	return spec.pad(spec.sign(math.Signbit(f)), text, isFinite(f))
}

func (spec formatSpec) has(flag string) bool { return strings.Contains(spec.flags, flag) }

func (spec formatSpec) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case spec.has("+"):
		return "+"
	case spec.has(" "):
		return " "
	}
	return ""
}

// pad fills up to the width. zeros says whether the flag 0 applies.
func (spec formatSpec) pad(prefix, text string, zeros bool) string {
	missing := max(spec.width-len(prefix)-len(text), 0)
	switch {
	case spec.has("-"):
		return prefix + text + strings.Repeat(" ", missing)
	case zeros && spec.has("0"):
		return prefix + strings.Repeat("0", missing) + text
	}
	return strings.Repeat(" ", missing) + prefix + text
}

func (spec formatSpec) integer(prefix, digits string) string {
	if digits == "0" && spec.precision == 0 {
		digits = ""
	}
	digits = strings.Repeat("0", max(spec.precision-len(digits), 0)) + digits
	if spec.verb == 'o' && spec.has("#") && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	return spec.pad(prefix, digits, spec.precision < 0)
}

func (spec formatSpec) unsigned(n uint64) string {
	switch verb := string(rune(spec.verb)); {
	case verb == "u":
		return spec.integer("", strconv.FormatUint(n, 10))
	case verb != "o" && spec.has("#") && n != 0:
		return spec.integer("0"+verb, fmt.Sprintf("%"+verb, n))
	default:
		return spec.integer("", fmt.Sprintf("%"+verb, n))
	}
}

// float formats a number that is not negative, in lower case.
func (spec formatSpec) float(f float64) string {
	if !isFinite(f) {
		return Number(f).Format(1)
	}
	format, precision := "%", spec.precision
	if spec.has("#") {
		format = "%#"
	}
	if precision < 0 {
		precision = 6
	}
	return fmt.Sprintf(format+".*"+string(rune(spec.verb|0x20)), precision, f)
}

// addQuoted adds text as a string literal.
func (b *builder) addQuoted(text string) {
	b.addByte('"')
	for _, c := range []byte(text) {
		switch c {
		case '"', '\\', '\n':
			b.addByte('\\')
			b.addByte(c)
		case '\r':
			b.add(`\r`)
		case 0:
			b.add(`\000`)
		default:
			b.addByte(c)
		}
	}
	b.addByte('"')
}
