package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Options are what somebody says of a table. Whatever is zero is found out.
type Options struct {
	Separator byte     // between the cells of a row
	Header    int      // the row that names the columns
	Columns   []string // names of the columns, of a table without a header
	First     int      // the first row of data
	Last      int      // the last one
	Decimal   byte     // the decimal mark of numbers: '.' or ','
	Dates     Order    // of day and month, in dates that end with the year
	// Points marks the columns, by position, whose decimal mark is known to be a point, whatever
	// Decimal says.
	Points []bool
}

// ErrEmpty is the error of a table without a row.
var ErrEmpty = errors.New("empty: a CSV file begins with a line that names its columns")

// sampleRecords is how many rows are compared to find out the layout of a table.
const sampleRecords = 200

// layout is how a table is written.
type layout struct {
	separator byte
	header    header
	fenced    bool // between lines of ```
	spaced    bool // spaces stand around the separators
	notes     []string
}

// header names the columns.
type header struct {
	row   int // 0 if none does
	names []string
	none  []bool // there is no such column, but separators
}

// fence begins and ends a block of code in Markdown.
const fence = "```"

// sample returns the first rows that can be read and are not blank, as cells between
// separators.
func (f *File) sample(separator byte) []record {
	s := newScanner(bufio.NewReader(bytes.NewReader(f.head)), f.head, separator)
	var records []record
	for len(records) < sampleRecords {
		rec, err := s.next()
		if _, unread := errors.AsType[*RowError](err); unread {
			continue
		}
		if err != nil {
			break
		}
		if !rec.blank() {
			records = append(records, record{rec.row, slices.Clone(rec.cells), slices.Clone(rec.quoted)})
		}
	}
	if len(records) > 1 && len(records) < sampleRecords && !f.whole {
		records = records[:len(records)-1] // cut off by the end of the head
	}
	return records
}

// endsInRow reports whether the head has nothing after a row, which may therefore be cut off.
func (f *File) endsInRow(separator byte, row int) bool {
	s := newScanner(bufio.NewReader(bytes.NewReader(f.head)), f.head, separator)
	for s.row <= row {
		if _, err := s.next(); errors.Is(err, io.EOF) {
			return true
		}
	}
	return false
}

// separatorLine returns the separator that a first line of sep=; tells spreadsheets.
func separatorLine(head []byte) byte {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	line, _, _ = bytes.Cut(line, []byte("\r"))
	line = bytes.Trim(line, `"`)
	if len(line) == len("sep=;") && bytes.EqualFold(line[:4], []byte("sep=")) {
		return line[4]
	}
	return 0
}

// separators are those that are looked for, and what the flag calls them.
var separators = []struct {
	c    byte
	name string
}{{',', "comma"}, {';', "semicolon"}, {'\t', "tab"}, {'|', "pipe"}}

// ParseSeparator reads a separator: its name or itself.
func ParseSeparator(s string) (byte, error) {
	for _, x := range separators {
		if s == x.name || s == string(x.c) {
			return x.c, nil
		}
	}
	if len(s) != 1 || s[0] < ' ' || s[0] > '~' || s == `"` {
		return 0, fmt.Errorf("separator %q: use comma, semicolon, tab, pipe or one other character", s)
	}
	return s[0], nil
}

// findSeparator returns the separator that gives most rows the same number of cells.
func findSeparator(t *File) (byte, error) {
	type candidate struct {
		name        string
		c           byte
		agree, wide int
	}
	best := candidate{c: ','}
	var rival *candidate
	for _, x := range separators {
		records := t.sample(x.c)
		wide, agree := commonWidth(records)
		this := candidate{x.name, x.c, agree, wide}
		switch {
		case wide < 2 || 2*agree < len(records):
		case agree > best.agree:
			best, rival = this, nil
		case agree == best.agree && x.c != '|': // which is often within cells
			rival = &this
		}
	}
	if rival != nil && (best.c != ',' || rival.wide >= best.wide) {
		return 0, fmt.Errorf("the cells may be separated by %ss or by %ss: --separator decides", best.name, rival.name)
	}
	return best.c, nil
}

// commonWidth returns the number of cells that most rows have, and how many do.
func commonWidth(records []record) (width, rows int) {
	count := map[int]int{}
	for i := range records {
		n := len(records[i].cells)
		if count[n]++; count[n] > rows || count[n] == rows && n > width {
			width, rows = n, count[n]
		}
	}
	return width, rows
}

// findLayout tells how a table is written from its first rows.
func findLayout(t *File, o *Options) (*layout, error) {
	l := &layout{separator: o.Separator}
	told := separatorLine(t.head)
	if l.separator == 0 {
		l.separator = told
	}
	if l.separator == 0 {
		var err error
		if l.separator, err = findSeparator(t); err != nil {
			return nil, err
		}
	}
	records := t.sample(l.separator)
	if told != 0 && len(records) > 0 {
		records = records[1:]
	}
	if len(records) > 0 && strings.HasPrefix(records[0].cells[0], fence) {
		l.fenced, records = true, records[1:]
		if n := len(records); n > 0 && records[n-1].cells[0] == fence {
			records = records[:n-1]
		}
	}
	if len(o.Columns) > 0 {
		for i, name := range o.Columns {
			if name == "" || slices.Contains(o.Columns[:i], name) {
				return nil, fmt.Errorf("--columns: column %d is called %q: every one needs a name of its own", i+1, name)
			}
		}
		l.header = header{names: o.Columns, none: make([]bool, len(o.Columns))}
		l.spaced = isSpaced(records)
		return l, nil
	}
	if !t.whole && (len(records) == 0 || t.endsInRow(l.separator, records[0].row)) {
		return nil, fmt.Errorf("the header is longer than %d KiB: shorten the names, or give them with --columns and the first row of data with --rows", headBytes>>10)
	}
	if len(records) == 0 {
		return nil, ErrEmpty
	}
	at, err := findHeader(records, o)
	if err != nil {
		return nil, err
	}
	if at > 0 && o.Header == 0 {
		l.notes = append(l.notes, fmt.Sprintf("row %d names the columns; what stands above it is left out (--header names another row)", records[at].row))
	}
	l.spaced = isSpaced(records[at:])
	l.header, err = nameColumns(&records[at], records[at+1:])
	return l, err
}

// isSpaced reports whether a space stands behind every separator.
func isSpaced(records []record) bool {
	some := false
	for _, r := range records {
		for i, cell := range r.cells {
			if i == 0 || r.quoted[i] || cell == "" {
				continue
			}
			if cell[0] != ' ' {
				return false
			}
			some = true
		}
	}
	return some
}

// nameColumns reads the names of the columns. One without a name and without cells is
// none: spreadsheets put separators behind the last one.
func nameColumns(r *record, below []record) (header, error) {
	h := header{row: r.row}
	used := usedColumns(below)
	columns := map[string]int{}
	for i, cell := range r.cells {
		name := trim(cell)
		none := name == "" && (i >= len(used) || !used[i])
		at, taken := columns[name]
		switch {
		case none:
		case !taken:
			columns[name] = i
		case name == "":
			return h, fmt.Errorf("header: columns %d and %d have no name: --header says which row names the columns, --columns gives names", at+1, i+1)
		default:
			return h, fmt.Errorf("header: two columns are called %q", name)
		}
		h.names, h.none = append(h.names, name), append(h.none, none)
	}
	return h, nil
}

// usedColumns returns which columns have a cell that is not empty.
func usedColumns(records []record) []bool {
	var used []bool
	for i := range records {
		for j, cell := range records[i].cells {
			if j >= len(used) {
				used = append(used, false)
			}
			used[j] = used[j] || trim(cell) != ""
		}
	}
	return used
}

// findHeader returns which of the first rows names the columns.
func findHeader(records []record, o *Options) (int, error) {
	if o.Header > 0 {
		at := slices.IndexFunc(records, func(r record) bool { return r.row == o.Header })
		if at < 0 {
			return 0, fmt.Errorf("--header %d: that row is blank, or too far below", o.Header)
		}
		return at, nil
	}
	common, _ := commonWidth(records)
	for at := range records {
		head, below := &records[at], records[at+1:]
		unnamed, width := 0, 1
		for i, used := range usedColumns(below) {
			if !used || i >= common {
				continue
			}
			width = i + 1
			if i >= len(head.cells) || trim(head.cells[i]) == "" {
				unnamed++
			}
		}
		switch {
		case at == 0 && len(head.cells) >= width && unnamed == 1 && len(below) > 0 && namesMore(head, &below[0], below[1:]):
			return 0, fmt.Errorf("rows %d and %d may both name the columns: --header says which does", head.row, below[0].row)
		case at == 0 && len(head.cells) >= width && unnamed <= 1, at == 0 && len(records) == 1:
			return at, looksLikeData(head, below)
		case unnamed > 0 || len(head.cells) < width:
			continue
		}
		if hasValues(head) || !standsAlone(records[:at+1]) && !typedBelow(head, below) {
			break
		}
		return at, nil
	}
	return 0, fmt.Errorf("cannot tell which row names the columns: row %d has %d cells that are not empty, most rows have %d cells; --header says which row does, --columns gives names (a comma within a number or a text needs quotes around the cell)",
		records[0].row, records[0].filled(), common)
}

// isValue reports whether a cell is a number or a day.
func isValue(cell string) bool { return numeralOf(cell).ok() || momentOf(cell).ok() }

// hasValues reports whether a row has a number or a day.
func hasValues(r *record) bool { return slices.ContainsFunc(r.cells, isValue) }

// typedColumn reports whether all cells of a column that are not empty are numbers or
// days, and there are some.
func typedColumn(records []record, column int) bool {
	some := false
	for i := range records {
		if column >= len(records[i].cells) {
			continue
		}
		cell := records[i].cells[column]
		switch {
		case trim(cell) == "" || isAbsent(cell):
		case !isValue(cell):
			return false
		default:
			some = true
		}
	}
	return some
}

// typedBelow reports whether a row has a word above a column of numbers or days.
func typedBelow(head *record, below []record) bool {
	for i, cell := range head.cells {
		if trim(cell) != "" && !isValue(cell) && typedColumn(below, i) {
			return true
		}
	}
	return false
}

// standsAlone reports whether what is above the last of the rows is no part of the table
// by its look: comments, or a blank row below it.
func standsAlone(records []record) bool {
	last := len(records) - 1
	if records[last].row > records[last-1].row+1 {
		return true
	}
	return !slices.ContainsFunc(records[:last], func(r record) bool { return !strings.HasPrefix(r.cells[0], "#") })
}

// namesMore reports whether a row names a column that the one above leaves open, and that
// has numbers or days below.
func namesMore(head, next *record, below []record) bool {
	for i, cell := range next.cells {
		if i < len(head.cells) && trim(head.cells[i]) == "" && trim(cell) != "" && !isValue(cell) && !isAbsent(cell) && typedColumn(below, i) {
			return true
		}
	}
	return false
}

// looksLikeData refuses a first row that is of the kind of those below: the table has no
// header.
func looksLikeData(head *record, below []record) error {
	for i, cell := range head.cells {
		// Numbers further right may well be names: years, or answers to questions.
		if (i == 0 && numeralOf(cell).ok() || momentOf(cell).ok()) && typedColumn(below, i) {
			return fmt.Errorf("row %d has %.40q where a column should be named: --columns id,name,… gives names, --header %d takes the row for the names", head.row, cell, head.row)
		}
	}
	return nil
}
