package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// The escapes of JSON with one letter, and the bytes that they stand for.
const jsonEscapes, jsonEscaped = `"\/bfnrt`, "\"\\/\b\f\n\r\t"

func jsonLibrary() *Table {
	t := NewLibrary(map[string]Native{
		"encode": jsonEncode, "decode": jsonDecode,
		"encode_sparse_array":     jsonSetter(sparseConvert, sparseRatio, sparseSafe),
		"encode_max_depth":        jsonSetter(encodeDepth),
		"decode_max_depth":        jsonSetter(decodeDepth),
		"encode_number_precision": jsonSetter(numberPrecision),
		"encode_keep_buffer":      jsonSetter(keepBuffer),
		"encode_invalid_numbers":  jsonSetter(encodeInvalid),
		"decode_invalid_numbers":  jsonSetter(decodeInvalid),
	})
	t.Set(String("null"), jsonNull{})
	return t
}

func jsonEncode(s *State, args []Value) []Value {
	if len(args) != 1 {
		s.argError(0, "expected 1 argument")
	}
	b := builder{s: s}
	b.addJSON(args[0], 1)
	return b.result()
}

func (b *builder) addJSON(v Value, depth int) {
	b.s.Step(formatSteps)
	switch v := v.(type) {
	case nil, jsonNull:
		b.add("null")
	case Bool:
		b.add(Describe(v))
	case Number:
		b.add(b.s.jsonNumber(v))
	case String:
		b.addJSONString(string(v))
	case *Table:
		if depth > min(b.s.jsonSetting(encodeDepth), maxJSONDepth) {
			b.s.Errorf("Cannot serialise, excessive nesting (%d)", depth)
		}
		b.addJSONTable(v, depth)
	default:
		b.s.Errorf("Cannot serialise %s: type not supported", typeOf(v))
	}
}

func (s *State) jsonNumber(n Number) string {
	switch invalid := s.jsonSetting(encodeInvalid); {
	case isFinite(float64(n)):
	case invalid == settingOff:
		s.Errorf("Cannot serialise number: must not be NaN or Inf")
	case invalid == settingNull:
		return "null"
	case math.IsNaN(float64(n)):
		return "nan"
	}
	return n.Format(s.jsonSetting(numberPrecision))
}

// tooSparse reports whether an array is encoded as an object. It raises an error unless the settings allow that.
func (s *State) tooSparse(length, count int) bool {
	ratio := s.jsonSetting(sparseRatio)
	sparse := ratio > 0 && length > s.jsonSetting(sparseSafe) && length > ratio*count
	if sparse && s.jsonSetting(sparseConvert) == settingOff {
		s.Errorf("Cannot serialise table: excessively sparse array")
	}
	return sparse
}

func (b *builder) addJSONString(text string) {
	b.addByte('"')
	for _, c := range []byte(text) {
		switch i := strings.IndexByte(jsonEscaped, c); {
		case i >= 0:
			b.addByte('\\')
			b.addByte(jsonEscapes[i])
		case isControl(c):
			b.add(fmt.Sprintf(`\u%04x`, c))
		default:
			b.addByte(c)
		}
	}
	b.addByte('"')
}

// listShape returns the largest key of a table and the number of its keys. ok is false unless they are
// all positive integers.
func (s *State) listShape(t *Table) (largest, count int, ok bool) {
	ok = true
	for key := range s.Pairs(t) {
		i := listIndex(key)
		largest, count, ok = max(largest, i+1), count+1, ok && i >= 0
	}
	return largest, count, ok
}

func (b *builder) addJSONTable(t *Table, depth int) {
	if length, count, ok := b.s.listShape(t); ok && length > 0 && !b.s.tooSparse(length, count) {
		for i := range length {
			b.addByte("[,"[min(i, 1)])
			b.addJSON(t.At(i+1), depth+1)
		}
		b.addByte(']')
		return
	}
	b.addByte('{')
	separator := ""
	for key, v := range b.s.Pairs(t) {
		name, ok := Text(key)
		if !ok {
			b.s.Errorf("Cannot serialise %s: table key must be a number or string", typeOf(key))
		}
		if n, ok := key.(Number); ok {
			name = b.s.jsonNumber(n)
		}
		b.add(separator)
		b.addJSONString(name)
		b.addByte(':')
		b.addJSON(v, depth+1)
		separator = ","
	}
	b.addByte('}')
}

// jsonDecoder is a recursive descent parser with the errors of lua-cjson.
type jsonDecoder struct {
	s      *State
	text   string
	offset int
	// The current token: its name in errors or why it is invalid, its offset, and its value if it is a scalar.
	kind  string
	start int
	value Value
}

var jsonPunctuation = map[byte]string{
	0: "T_END", '{': "T_OBJ_BEGIN", '}': "T_OBJ_END", '[': "T_ARR_BEGIN", ']': "T_ARR_END", ':': "T_COLON", ',': "T_COMMA",
}

func jsonDecode(s *State, args []Value) []Value {
	if len(args) != 1 {
		s.argError(0, "expected 1 argument")
	}
	d := jsonDecoder{s: s, text: s.stringArg(args, 0)}
	if len(d.text) >= 2 && (d.text[0] == 0 || d.text[1] == 0) {
		s.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	s.Step(len(d.text) / 2)
	d.advance()
	v := d.decode(1)
	d.advance()
	d.expect("T_END", "the end")
	return s.Return(v)
}

func (d *jsonDecoder) expect(kind, what string) {
	if d.kind != kind {
		d.s.Errorf("Expected %s but found %s at character %d", what, d.kind, d.start+1)
	}
}

// decode decodes the value that starts with the current token, up to its last token.
func (d *jsonDecoder) decode(depth int) Value {
	if d.value != nil {
		return d.value
	}
	isObject, end, what := d.kind == "T_OBJ_BEGIN", "T_OBJ_END", "comma or object end"
	if !isObject {
		d.expect("T_ARR_BEGIN", "value")
		end, what = "T_ARR_END", "comma or array end"
	}
	if depth > min(d.s.jsonSetting(decodeDepth), maxJSONDepth) {
		d.s.Errorf("Found too many nested data structures (%d) at character %d", depth, d.offset)
	}
	t := d.s.NewTable()
	if d.advance(); d.kind == end {
		return t
	}
	for i := 1; ; i++ {
		key := Value(Number(i))
		if isObject {
			d.expect("T_STRING", "object key string")
			key = d.value
			d.advance()
			d.expect("T_COLON", "colon")
			d.advance()
		}
		d.s.Set(t, key, d.decode(depth+1))
		if d.advance(); d.kind == end {
			return t
		}
		d.expect("T_COMMA", what)
		d.advance()
	}
}

func (d *jsonDecoder) advance() {
	rest := strings.TrimLeft(d.text[d.offset:], " \t\r\n")
	d.start, d.value = len(d.text)-len(rest), nil
	var size int
	switch c := byteAt(rest, 0); {
	case c == '"':
		d.offset = d.start + 1
		d.scanString()
		return
	case jsonPunctuation[c] != "":
		d.kind, size = jsonPunctuation[c], min(len(rest), 1)
	case strings.HasPrefix(rest, "true"):
		d.kind, d.value, size = "T_BOOLEAN", Bool(true), len("true")
	case strings.HasPrefix(rest, "false"):
		d.kind, d.value, size = "T_BOOLEAN", Bool(false), len("false")
	case strings.HasPrefix(rest, "null"):
		d.kind, d.value, size = "T_NULL", jsonNull{}, len("null")
	default:
		if size = numberLength(rest); size > 0 && c != '.' && (d.s.jsonSetting(decodeInvalid) == settingOn || isJSONNumber(rest)) {
			d.kind = "T_NUMBER"
			d.value, _ = d.s.toNumber(String(rest[:size]))
		} else if d.kind = "invalid token"; c == '-' || isDigit(c) || c == '+' && d.s.jsonSetting(decodeInvalid) == settingOn {
			d.kind = "invalid number"
		}
	}
	d.offset = d.start + size
}

// isJSONNumber reports whether a number starts as JSON allows: without a plus sign, a word, 0x or a leading zero.
func isJSONNumber(text string) bool {
	text = strings.TrimPrefix(text, "-")
	first, second := byteAt(text, 0), byteAt(text, 1)
	return isDigit(first) && (first != '0' || !isDigit(second) && second|0x20 != 'x')
}

// numberLength returns the length of the longest prefix that C's strtod accepts.
func numberLength(text string) int {
	i := 0
	skip := func(accepts func(byte) bool, most int) (n int) {
		for ; n < most && accepts(byteAt(text, i)); n++ {
			i++
		}
		return n
	}
	isSign := func(c byte) bool { return c == '+' || c == '-' }
	skip(isSign, 1)
	for _, word := range [...]string{"infinity", "inf", "nan"} {
		if strings.EqualFold(text[i:min(i+len(word), len(text))], word) {
			return i + len(word)
		}
	}
	digit, exponent := isDigit, byte('e')
	if byteAt(text, i) == '0' && byteAt(text, i+1)|0x20 == 'x' && isHexDigit(byteAt(text, i+2)) {
		i, digit, exponent = i+2, isHexDigit, 'p'
	}
	digits := skip(digit, math.MaxInt)
	if skip(func(c byte) bool { return c == '.' }, 1) > 0 {
		digits += skip(digit, math.MaxInt)
	}
	if digits == 0 {
		return 0
	}
	end := i
	if byteAt(text, i)|0x20 == exponent {
		i++
		if skip(isSign, 1); skip(isDigit, math.MaxInt) > 0 {
			return i
		}
	}
	return end
}

func (d *jsonDecoder) scanString() {
	var text []byte
	for {
		c, next := byteAt(d.text, d.offset), byteAt(d.text, d.offset+1)
		switch {
		case c == '"':
			d.offset++
			d.kind, d.value = "T_STRING", d.s.NewString(text)
			return
		case c == 0:
			d.kind, d.start = "unexpected end of string", d.offset
			return
		case c != '\\':
			text = append(text, c)
			d.offset++
		case next == 'u':
			r, size := unicodeEscape(d.text[d.offset:])
			if size == 0 {
				d.kind, d.start = "invalid unicode escape code", d.offset
				return
			}
			text = utf8.AppendRune(text, r)
			d.offset += size
		default:
			i := strings.IndexByte(jsonEscapes, next)
			if i < 0 {
				d.kind, d.start = "invalid escape code", d.offset
				return
			}
			text = append(text, jsonEscaped[i])
			d.offset += 2
		}
	}
}

// unicodeEscape decodes \uXXXX or a surrogate pair. size is 0 if it is invalid.
func unicodeEscape(text string) (r rune, size int) {
	const length = len(`\uXXXX`)
	unit := func(text string) rune {
		if len(text) >= length && strings.HasPrefix(text, `\u`) {
			if n, err := strconv.ParseUint(text[2:length], 16, 16); err == nil {
				return rune(n)
			}
		}
		return -1
	}
	switch r = unit(text); {
	case r < 0:
		return 0, 0
	case !utf16.IsSurrogate(r):
		return r, length
	}
	if r = utf16.DecodeRune(r, unit(text[length:])); r == utf8.RuneError {
		return 0, 0
	}
	return r, 2 * length
}
