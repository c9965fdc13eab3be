package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Values splits a file of JSON into values: one a line, one after another over several
// lines, or the members of an array. Blank lines, comments that have a line of their own
// and the marks of a code block are left out.
type Values struct {
	scan    *scanner
	letters letters
	lines   bool   // every value has a line of its own
	row     int    // of the last value
	rest    []byte // of the line that the last value ended in
	value   []byte
	array   bool // within the array whose members are the values
	ended   bool
}

// NewValues begins to read values of JSON. What does not look like JSON is refused.
func NewValues(t *File) (*Values, error) {
	v := &Values{scan: newScanner(t.r, t.head, 0), letters: letters{known: t.encoding != "", lossy: t.replaces}}
	first := firstLines(t.head, 2)
	if len(first) == 0 {
		v.lines = true
		return v, nil
	}
	if !slices.ContainsFunc(first, looksLikeJSON) {
		return nil, fmt.Errorf("it does not look like JSON, as it begins with %.40q: a table is read with --format csv", first[0])
	}
	var n nesting
	end := n.end(first[0])
	whole := end == len(first[0])
	cut := end < 0 && len(first) > 1 && first[1][0] == '{' // a bad line among lines
	v.lines = first[0][0] != '[' && (whole || cut || first[0][0] != '{')
	return v, nil
}

// looksLikeJSON reports whether a line may begin a value of JSON.
func looksLikeJSON(line []byte) bool { return line[0] == '{' || line[0] == '[' || line[0] == '"' }

// isRemark reports whether a line is none of JSON, but a comment or the mark of a code block.
func isRemark(line []byte) bool {
	return bytes.HasPrefix(line, []byte("//")) || line[0] == '#' || bytes.HasPrefix(line, []byte(fence))
}

// firstLines returns the first lines that are neither blank nor remarks, n at most.
func firstLines(head []byte, n int) [][]byte {
	s := newScanner(bufio.NewReader(bytes.NewReader(head)), head, 0)
	var lines [][]byte
	for len(lines) < n && s.readLine() == nil {
		if line := bytes.TrimSpace(s.line); len(line) > 0 && !isRemark(line) {
			lines = append(lines, bytes.Clone(line))
		}
	}
	return lines
}

// nesting follows the brackets of JSON.
type nesting struct {
	depth           int
	quoted, escaped bool
}

// end returns where in text, which goes on where the last one ended, the outermost
// bracket is closed, or -1.
func (n *nesting) end(text []byte) int {
	for i, c := range text {
		switch {
		case n.quoted:
			n.quoted, n.escaped = c != '"' || n.escaped, c == '\\' && !n.escaped
		case c == '"':
			n.quoted = true
		case c == '{' || c == '[':
			n.depth++
		case c == '}' || c == ']':
			if n.depth--; n.depth <= 0 {
				return i + 1
			}
		}
	}
	return -1
}

// Begins reports whether the first value of the file begins with this text.
func (f *File) Begins(text string) bool {
	first := firstLines(f.head, 1)
	return len(first) > 0 && bytes.HasPrefix(bytes.TrimLeft(first[0], "[ \t"), []byte(text))
}

// IsJSON reports whether a file begins as JSON does and tables do not.
func (f *File) IsJSON() bool {
	first := bytes.Join(firstLines(f.head, 2), []byte(" "))
	if len(first) == 0 {
		return false
	}
	next := bytes.TrimLeft(first[1:], " \t")
	return len(next) > 0 && (first[0] == '{' && strings.IndexByte(`"}`, next[0]) >= 0 || first[0] == '[' && strings.IndexByte(`{["]`, next[0]) >= 0)
}

// IsTable reports whether a file begins with rows of the same number of cells, two at
// least.
func (f *File) IsTable() bool {
	if separatorLine(f.head) != 0 {
		return true
	}
	for _, x := range separators {
		records := f.sample(x.c)
		if width, rows := commonWidth(records); width > 1 && 2*rows > len(records) {
			return true
		}
	}
	return false
}

// Row returns the number of the last value: that of its line if every value has one, else
// how many there were.
func (v *Values) Row() int { return v.row }

// Bad returns err as that of the last value.
func (v *Values) Bad(err error) error {
	if !v.lines {
		err = fmt.Errorf("line %d: %w", v.scan.row, err)
	}
	return &RowError{v.row, err}
}

// Next returns the text of the next value, which need not be JSON, or io.EOF. It is the
// caller's until the next call.
func (v *Values) Next() ([]byte, error) {
	for !v.ended {
		line := bytes.TrimSpace(v.rest)
		if len(line) == 0 {
			if err := v.scan.readLine(); err != nil {
				return nil, v.endOf(err)
			}
			v.scan.row++
			v.rest = v.scan.line
			if line = bytes.TrimSpace(v.rest); len(line) == 0 {
				continue
			}
			if isRemark(line) {
				v.rest, v.ended = nil, v.row > 0 && string(line) == fence
				continue
			}
		}
		if v.lines {
			v.rest, v.row = nil, v.scan.row
			return v.read(line)
		}
		switch {
		case line[0] == ',':
			v.rest = line[1:]
		case line[0] == '[' && !v.array, line[0] == ']' && v.array:
			v.rest, v.array = line[1:], !v.array
		default:
			v.row++
			return v.take(line)
		}
	}
	return nil, io.EOF
}

func (v *Values) endOf(err error) error {
	if errors.Is(err, io.EOF) && v.array {
		return fmt.Errorf("behind row %d: the array is never closed: is the file complete?", v.row)
	}
	return err
}

// take returns the value that a line begins with, and may go on below.
func (v *Values) take(line []byte) ([]byte, error) {
	if line[0] != '{' && line[0] != '[' {
		end := bytes.IndexAny(line, ",]")
		if end < 0 {
			end = len(line)
		}
		v.rest = line[max(end, 1):]
		return v.read(line[:max(end, 1)])
	}
	v.value = v.value[:0]
	var n nesting
	for {
		if end := n.end(line); end >= 0 {
			v.value, v.rest = append(v.value, line[:end]...), line[end:]
			return v.read(v.value)
		}
		if v.value = append(append(v.value, line...), '\n'); len(v.value) > MaxRowBytes {
			return nil, fmt.Errorf("row %d: longer than %d MiB: is a bracket or a quote missing in it?", v.row, MaxRowBytes>>20)
		}
		if err := v.scan.readLine(); errors.Is(err, io.EOF) {
			v.rest, v.ended = nil, true
			return v.read(v.value)
		} else if err != nil {
			return nil, err
		}
		v.scan.row++
		line = v.scan.line
	}
}

// read puts a value into UTF-8.
func (v *Values) read(value []byte) ([]byte, error) {
	if l := &v.letters; !l.lossy && l.others == 0 && utf8.Valid(value) { // as most files are, without a copy
		l.utf8 = l.utf8 || slices.ContainsFunc(value, func(c byte) bool { return c >= utf8.RuneSelf })
		return value, nil
	}
	text, err := v.letters.read(string(value))
	if err != nil {
		return nil, v.Bad(err)
	}
	return []byte(text), nil
}

// Notes returns what the reader of the file should be told, a sentence each.
func (v *Values) Notes() []string { return v.letters.note() }

// WithoutSpareCommas returns JSON without the commas that nothing follows, and whether
// there were any.
func WithoutSpareCommas(text []byte) ([]byte, bool) {
	out, spare := make([]byte, 0, len(text)), false
	quoted, escaped := false, false
	comma := -1 // where in out a comma stands that nothing has followed yet
	for _, c := range text {
		switch {
		case quoted:
			quoted, escaped = c != '"' || escaped, c == '\\' && !escaped
		case strings.IndexByte(" \t\r\n", c) >= 0:
		case c == '}' || c == ']':
			if comma >= 0 {
				out, spare = slices.Delete(out, comma, comma+1), true
			}
			comma = -1
		case c == ',' && comma < 0:
			comma = len(out)
		default:
			quoted, comma = c == '"', -1
		}
		out = append(out, c)
	}
	if comma >= 0 {
		out, spare = out[:comma], true
	}
	return out, spare
}
