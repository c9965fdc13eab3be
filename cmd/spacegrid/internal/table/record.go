package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// MaxRowBytes bounds one row of a file. As text a value takes up to ten times its size.
const MaxRowBytes = 16 * space.MaxValueBytes

var errLongLine = fmt.Errorf("longer than %d MiB", MaxRowBytes>>20)

// RowError is a row that cannot be read. Those behind it can.
type RowError struct {
	Row int // counted from 1, blank rows and those above the header too
	Err error
}

func (e *RowError) Error() string { return fmt.Sprintf("row %d: %v", e.Row, e.Err) }

func (e *RowError) Unwrap() error { return e.Err }

// record is one row of cells as they are written.
type record struct {
	row    int
	cells  []string
	quoted []bool // which cells were in quotes
}

// blank reports whether a row has nothing but separators and white space, or is the line
// that tables of Markdown and of terminals have below the names.
func (r *record) blank() bool {
	line := len(r.cells) > 1 || strings.Contains(r.cells[0], "-+-")
	for i, cell := range r.cells {
		text := trim(cell)
		if r.quoted[i] || text != "" && !(line && len(text) > 2 && strings.Trim(text, "-:+=") == "") {
			return false
		}
	}
	return true
}

// filled counts the cells that are not empty.
func (r *record) filled() int {
	n := 0
	for _, cell := range r.cells {
		if trim(cell) != "" {
			n++
		}
	}
	return n
}

// scanner splits text into records, by the rules of RFC 4180, but that a quote within a
// cell that does not begin with one stands for itself, and that spaces may stand around
// a cell in quotes.
type scanner struct {
	in        *bufio.Reader
	separator byte
	feed      bool // rows end with a line feed, else with a carriage return alone
	row       int
	line      []byte
	ending    string // the line break behind line
	text      []byte // the cells of the row, one behind another
	ends      []int  // where in text they end
	rec       record
}

// newScanner returns a scanner for text that begins with head. The separator is 0 if the
// text is no table, and is only read line by line.
func newScanner(in *bufio.Reader, head []byte, separator byte) *scanner {
	return &scanner{in: in, separator: separator, feed: endsWithFeed(head, separator != 0)}
}

// endsWithFeed reports whether rows end with a line feed, and not with a carriage return
// alone. With cells, line breaks in quotes do not count.
func endsWithFeed(head []byte, cells bool) bool {
	quoted, returns := false, false
	for _, c := range head {
		switch {
		case c == '"' && cells:
			quoted = !quoted
		case quoted:
		case c == '\n':
			return true
		case c == '\r':
			returns = true
		}
	}
	return !returns
}

// readLine reads up to the end of a line into s.line, without that end.
func (s *scanner) readLine() error {
	end := byte('\r')
	if s.feed {
		end = '\n'
	}
	line, err := s.in.ReadSlice(end)
	if errors.Is(err, bufio.ErrBufferFull) {
		long := bytes.Clone(line)
		for errors.Is(err, bufio.ErrBufferFull) {
			if len(long) > MaxRowBytes {
				return fmt.Errorf("row %d: %w", s.row+1, errLongLine)
			}
			line, err = s.in.ReadSlice(end)
			long = append(long, line...)
		}
		line = long
	}
	if err != nil && (!errors.Is(err, io.EOF) || len(line) == 0) {
		return err
	}
	s.ending = "\r"
	if s.feed {
		s.ending = "\n"
	}
	if n := len(line); n > 0 && line[n-1] == end {
		line = line[:n-1]
	}
	if n := len(line); s.feed && n > 0 && line[n-1] == '\r' {
		line, s.ending = line[:n-1], "\r\n"
	}
	s.line = line
	return nil
}

// next returns the next record, valid until the next call, or io.EOF. After a *RowError
// it goes on behind the row.
func (s *scanner) next() (*record, error) {
	if err := s.readLine(); err != nil {
		return nil, err
	}
	s.row++
	s.text, s.ends = s.text[:0], s.ends[:0]
	s.rec.row, s.rec.quoted = s.row, s.rec.quoted[:0]
	line := s.line
	for {
		var last bool
		var err error
		if open := openQuote(line, s.separator); open >= 0 {
			line, last, err = s.quotedCell(line[open+1:])
			s.rec.quoted = append(s.rec.quoted, true)
		} else {
			line, last = s.plainCell(line)
			s.rec.quoted = append(s.rec.quoted, false)
		}
		if err != nil {
			return nil, err
		}
		s.ends = append(s.ends, len(s.text))
		if last {
			break
		}
	}
	all, from := string(s.text), 0
	s.rec.cells = s.rec.cells[:0]
	for _, end := range s.ends {
		s.rec.cells = append(s.rec.cells, all[from:end])
		from = end
	}
	return &s.rec, nil
}

// openQuote returns where the quote stands that a cell begins with, or -1.
func openQuote(line []byte, separator byte) int {
	for i, c := range line {
		switch {
		case c == '"':
			return i
		case c != ' ' && (c != '\t' || separator == '\t'):
			return -1
		}
	}
	return -1
}

// plainCell takes a cell without quotes off the line.
func (s *scanner) plainCell(line []byte) (rest []byte, last bool) {
	if at := bytes.IndexByte(line, s.separator); at >= 0 {
		s.text = append(s.text, line[:at]...)
		return line[at+1:], false
	}
	s.text = append(s.text, line...)
	return nil, true
}

// quotedCell takes the rest of a cell in quotes off the line, and off those behind it if
// the cell goes on there. Line breaks in the cell are kept as they are written.
func (s *scanner) quotedCell(line []byte) (rest []byte, last bool, err error) {
	for {
		at := bytes.IndexByte(line, '"')
		if at < 0 {
			s.text = append(append(s.text, line...), s.ending...)
			switch err := s.readLine(); {
			case errors.Is(err, io.EOF):
				return nil, true, s.fail("column %d: the quote that begins the cell is never closed", len(s.ends)+1)
			case errors.Is(err, errLongLine):
				return nil, true, fmt.Errorf("row %d: %w", s.row, errLongLine)
			case err != nil:
				return nil, true, err
			}
			if len(s.text) > MaxRowBytes {
				return nil, true, fmt.Errorf("row %d: longer than %d MiB: is a quote missing in it?", s.row, MaxRowBytes>>20)
			}
			line = s.line
			continue
		}
		s.text = append(s.text, line[:at]...)
		line = line[at+1:]
		if len(line) > 0 && line[0] == '"' {
			s.text = append(s.text, '"')
			line = line[1:]
			continue
		}
		after := bytes.TrimLeft(line, " ")
		switch {
		case len(after) == 0:
			return nil, true, nil
		case after[0] == s.separator:
			return after[1:], false, nil
		}
		return nil, true, s.fail("column %d: text behind the closing quote; a quote within quotes is written twice", len(s.ends)+1)
	}
}

func (s *scanner) fail(format string, args ...any) error {
	return &RowError{s.row, fmt.Errorf(format, args...)}
}
