package table

import (
	"encoding/json"
	"strings"
)

// place is a cell that was met.
type place struct {
	row  int
	cell string
}

// tally counts which cells of a column can be read in one way.
type tally struct {
	fits    int
	misfits int
	misfit  place // the first that cannot
}

// maxMisfits is how many cells of a column are found not to be of a kind until it is no
// longer asked.
const maxMisfits = 20

func (t *tally) open() bool { return t.misfits < maxMisfits }

func (t *tally) count(ok bool, row int, cell string) bool {
	if ok {
		t.fits++
		return true
	}
	if t.misfits++; t.misfits == 1 {
		t.misfit = place{row, cell}
	}
	return false
}

// all reports whether there were cells, and all of them fit.
func (t *tally) all() bool { return t.fits > 0 && t.misfits == 0 }

// choice is a question with two answers that the cells of a column may settle: whether a
// point or a comma is the decimal mark, whether the day or the month comes first.
type choice struct {
	out   [2]bool // answers that a cell rules out
	split place   // the first cell that means something else with each answer
}

func (c *choice) see(first, second, differ bool, row int, cell string) {
	c.out[0], c.out[1] = c.out[0] || !first, c.out[1] || !second
	if first && second && differ && c.split.row == 0 {
		c.split = place{row, cell}
	}
}

// settled reports whether the cells leave one answer, or mean the same with both.
func (c *choice) settled() bool { return c.out[0] || c.out[1] || c.split.row == 0 }

// evidence is what the cells of a column tell of it.
type evidence struct {
	cells  int // neither empty nor such as n/a
	first  place
	padded int   // with spaces around them
	odd    place // the first that no program writes for a value that is no text

	strict   uint8 // the types from Int to Time that a cell rules out, read as programs write them
	numbers  tally
	decimal  choice   // a point, a comma
	dotted   [2]bool  // a number has a decimal mark or an exponent, with either answer
	parts    [2]place // the first number that is not whole
	brackets int      // numbers in brackets, which are negative among others
	moments  tally
	dated    tally  // moments, or a spreadsheet's numbers for them
	serial   place  // the first such number
	dates    choice // day first, month first
	clocks   int    // moments that have a time of day
	truths   tally
	pair     [2]int // of truths, the first cell for true and for false, plus one
	mixed    bool   // of several pairs
	objects  tally
	filled   bool  // an object has something in it
	values   tally // of JSON, whichever
	nested   place // the first that is a list or an object
	bytea    tally
	units    tally
}

// Survey gathers what the cells of a table tell of its columns.
type Survey struct {
	table    *Table
	columns  []evidence
	first    int   // the first row of data
	filled   int   // how many cells it has
	bare     bool  // none of them is a number, a moment or a truth
	bad      error // the first row that cannot be read
	needless bool  // a cell is in quotes that needs none
	plain    bool  // an empty cell stands without quotes
	quoted   bool  // and one with them
}

// NewSurvey begins a survey of a table. Rows are shown to it by See.
func NewSurvey(t *Table) *Survey {
	s := &Survey{table: t, columns: make([]evidence, 0, len(t.Names))}
	for i, none := range t.layout.header.none {
		if !none {
			var e evidence
			e.decimal.out[1] = i < len(t.options.Points) && t.options.Points[i]
			s.columns = append(s.columns, e)
		}
	}
	return s
}

// Fail notes a row that cannot be read.
func (s *Survey) Fail(err error) {
	if s.bad == nil {
		s.bad = err
	}
}

// See takes a row into account.
func (s *Survey) See(r *Row) {
	filled, values := 0, 0
	for i, cell := range r.Cells {
		if cell == "" {
			s.quoted, s.plain = s.quoted || r.Quoted[i], s.plain || !r.Quoted[i]
			continue
		}
		if r.Quoted[i] && !s.needless {
			s.needless = strings.IndexByte(cell, s.table.layout.separator) < 0 && !strings.ContainsAny(cell, "\"\r\n") && trim(cell) == cell && cell != `\.`
		}
		e := &s.columns[i]
		if isAbsent(cell) {
			continue
		}
		filled++
		if e.see(r.Number, cell) {
			values++
		}
	}
	if s.first == 0 {
		s.first, s.filled, s.bare = r.Number, filled, values == 0
	}
}

// see takes a cell into account, and reports whether it is a number, a moment or a truth.
func (e *evidence) see(row int, cell string) bool {
	if e.cells++; e.cells == 1 {
		e.first = place{row, cell}
	}
	if trim(cell) != cell {
		e.padded++
	}
	value, odd := false, true
	for t := range JSON {
		if e.strict&(1<<t) != 0 {
			continue
		}
		if isStrict(t, cell) {
			odd = false
		} else {
			e.strict |= 1 << t
		}
	}
	if odd && e.odd.row == 0 {
		e.odd = place{row, cell}
	}
	if e.numbers.open() {
		value = e.seeNumber(row, cell)
	}
	if e.dated.open() {
		m := momentOf(cell)
		_, _, serial := dayNumber(cell)
		if e.dated.count(m.ok() || serial, row, cell); serial && e.serial.row == 0 {
			e.serial = place{row, cell}
		}
		if e.moments.count(m.ok(), row, cell) {
			value = true
			e.dates.see(!m.dayFirst.IsZero(), !m.monthFirst.IsZero(), !m.dayFirst.Equal(m.monthFirst), row, cell)
			if m.clock {
				e.clocks++
			}
		}
	}
	if e.truths.open() {
		pair, truth := truthOf(cell)
		if e.truths.count(pair >= 0, row, cell) {
			value = true
			at := 1
			if truth {
				at = 0
			}
			e.mixed = e.mixed || e.pair[0]+e.pair[1] > 0 && max(e.pair[0], e.pair[1]) != pair+1
			e.pair[at] = pair + 1
		}
	}
	if e.units.open() {
		e.units.count(hasUnit(cell), row, cell)
	}
	if e.values.open() && e.values.count(json.Valid([]byte(cell)), row, cell) && e.nested.row == 0 && (cell[0] == '[' || cell[0] == '{') {
		e.nested = place{row, cell}
	}
	if e.bytea.open() {
		_, ok := byteaOf(cell)
		e.bytea.count(ok, row, cell)
	}
	if e.objects.open() {
		object, filled := isObject(cell)
		e.objects.count(object, row, cell)
		e.filled = e.filled || filled
	}
	return value
}

func (e *evidence) seeNumber(row int, cell string) bool {
	if _, ok := strictInt(cell); ok { // as most numbers are: it settles nothing
		e.numbers.fits++
		return true
	}
	n := numeralOf(cell)
	if !e.numbers.count(n.ok(), row, cell) {
		return false
	}
	e.decimal.see(n.point != "", n.comma != "", n.point != n.comma, row, cell)
	for i, digits := range []string{n.point, n.comma} {
		e.dotted[i] = e.dotted[i] || strings.ContainsAny(digits, ".eE")
		if e.parts[i].row == 0 && digits != "" && !isWhole(digits) {
			e.parts[i] = place{row, cell}
		}
	}
	if !n.open {
		e.brackets++
	}
	return true
}

// isStrict reports whether a cell is what programs write for a value of the type.
func isStrict(t Type, cell string) bool {
	ok := false
	switch t {
	case Int:
		_, ok = strictInt(cell)
	case Float:
		_, ok = strictFloat(cell)
	case Bool:
		ok = cell == "true" || cell == "false"
	case Date:
		_, ok = strictDay(cell)
	case Time: // days among times would not be written out as days again
		_, ok = strictTime(cell)
	}
	return ok
}
