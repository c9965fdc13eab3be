package table

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
)

// Column says how the cells of a column are read.
type Column struct {
	Name string
	Type Type

	decimal byte // the decimal mark, 0 if numbers mean the same with either
	dates   Order
	empty   bool // nothing in quotes is an empty text
}

// MisfitError is the error of a cell that is not of its column's type.
type MisfitError struct {
	Column string
	Type   Type
	Cell   string
	Number bool // it is a number all the same, with a fraction among integers
}

func (e *MisfitError) Error() string {
	return fmt.Sprintf("column %q holds values of type %s, which %.40q is not", e.Column, e.Type, e.Cell)
}

// Value returns what a cell holds: an int64, float64, bool, time.Time, []byte, string or what
// encoding/json makes of a value, but for its integers, which are int64. The second
// result is false if it holds nothing. The error is a *MisfitError.
func (c *Column) Value(cell string, quoted bool) (any, bool, error) {
	if cell == "" {
		return cell, c.Type == Text && quoted && c.empty, nil
	}
	if c.Type == Text {
		return cell, true, nil
	}
	if v, ok := c.read(cell); ok {
		return v, true, nil
	}
	if isAbsent(cell) {
		return nil, false, nil
	}
	n := numeralOf(cell)
	return nil, false, &MisfitError{Column: c.Name, Type: c.Type, Cell: cell, Number: c.Type == Int && n.in(c.decimal) != ""}
}

// ReadsAsDayNumber reports whether Value takes a cell for a spreadsheet's number of a day.
func (c *Column) ReadsAsDayNumber(cell string) bool {
	if c.Type != Date && c.Type != Time {
		return false
	}
	_, _, ok := dayNumber(cell)
	return ok
}

func (c *Column) read(cell string) (any, bool) {
	switch c.Type {
	case Int:
		if n, ok := strictInt(cell); ok {
			return n, true
		}
		digits := numeralOf(cell).in(c.decimal)
		if digits == "" || !isWhole(digits) {
			return nil, false
		}
		digits, _, _ = strings.Cut(digits, ".")
		n, err := strconv.ParseInt(digits, 10, 64)
		return n, err == nil
	case Float:
		if c.decimal != ',' {
			if x, ok := strictFloat(cell); ok {
				return x, true
			}
		}
		x, err := strconv.ParseFloat(numeralOf(cell).in(c.decimal), 64)
		return x, err == nil && !math.IsInf(x, 0)
	case Decimal:
		if _, err := decimal.Parse([]byte(cell)); err == nil && (c.decimal != ',' || !strings.Contains(cell, ".")) {
			return cell, true
		}
		n := longNumeralOf(cell)
		digits := n.in(c.decimal)
		if c.decimal == 0 && (n.point == "" || n.comma == "") { // the survey takes no mark from numbers that a float would round
			digits = n.point + n.comma
		}
		return digits, digits != ""
	case Bool:
		pair, truth := truthOf(cell)
		return truth, pair >= 0
	case Date, Time:
		return c.readTime(cell)
	case JSON:
		v, err := parseJSON(cell)
		return v, err == nil
	case Bytes:
		if b, ok := byteaOf(cell); ok {
			return b, true
		}
		return []byte(cell), true
	}
	return cell, true
}

func (c *Column) readTime(cell string) (time.Time, bool) {
	if at, ok := strictDay(cell); ok {
		return at, true
	}
	if at, clock, ok := dayNumber(cell); ok {
		return at, c.Type == Time || !clock
	}
	m := momentOf(cell)
	at, ok := m.in(c.dates)
	return at, ok && (c.Type == Time || !m.clock)
}

// decimalOf returns the decimal mark of a column's numbers, or an error if its cells and
// the options leave that open. It is 0 where both marks give the same, or neither does.
func (s *Survey) decimalOf(column int) (byte, error) {
	e, o := &s.columns[column], &s.table.options
	switch c := &e.decimal; {
	case c.out[0] && c.out[1]:
		return 0, nil
	case c.out[0]:
		return ',', nil
	case c.out[1]:
		return '.', nil
	case c.settled():
		return o.Decimal, nil
	case o.Decimal != 0:
		return o.Decimal, nil
	case s.table.layout.separator == ',' && e.strict&(1<<Float) == 0 && !s.proves(1):
		return '.', nil // as programs write it, and nobody else in this file
	}
	name, cell := s.table.Names[column], e.decimal.split
	n := numeralOf(cell.cell)
	return 0, &RowError{cell.row, fmt.Errorf("column %q: %q may be %s or %s: --decimal . or --decimal , says which mark is the decimal one (--type %q keeps the text)",
		name, cell.cell, n.point, n.comma, name+"=text")}
}

// proves reports whether a column of numbers allows one decimal mark only: 0 for the
// point, 1 for the comma.
func (s *Survey) proves(mark int) bool {
	for i := range s.columns {
		if e := &s.columns[i]; e.numbers.all() && e.decimal.out[1-mark] && !e.decimal.out[mark] {
			return true
		}
	}
	return false
}

// datesOf returns the order of day and month in a column, or an error if its cells and
// the options leave that open.
func (s *Survey) datesOf(column int) (Order, error) {
	e, o := &s.columns[column], &s.table.options
	switch c := &e.dates; {
	case c.out[0] && c.out[1]:
		return AnyOrder, nil
	case c.out[0]:
		return MonthFirst, nil
	case c.out[1]:
		return DayFirst, nil
	case c.settled(), o.Dates != AnyOrder:
		return o.Dates, nil
	}
	name, cell := s.table.Names[column], e.dates.split
	m := momentOf(cell.cell)
	return 0, &RowError{cell.row, fmt.Errorf("column %q: %q may be %s or %s: --dates dmy says that the day comes first, --dates mdy that the month does (--type %q keeps the text)",
		name, cell.cell, m.dayFirst.Format("2 January 2006"), m.monthFirst.Format("2 January 2006"), name+"=text")}
}

// Guess returns the type of a column that its cells tell. A column without cells is text.
func (s *Survey) Guess(column int) Type {
	e := &s.columns[column]
	if e.cells == 0 {
		return Text
	}
	mark, err := s.decimalOf(column)
	for t := range JSON {
		if e.strict&(1<<t) == 0 && (t != Float || mark != ',') {
			return t
		}
	}
	switch {
	case e.numbers.all() && e.brackets < e.cells && !(e.decimal.out[0] && e.decimal.out[1]):
		at := 0
		if mark == ',' {
			at = 1
		}
		switch {
		case mark == ',' && s.table.layout.separator == ',' && s.proves(0):
			return Text // 1,2 beside 47.3 is a list, if anything
		case err != nil || e.dotted[at]:
			return Float
		}
		return Int
	case e.moments.all() && !(e.dates.out[0] && e.dates.out[1]) && e.clocks == 0:
		return Date
	case e.moments.all() && !(e.dates.out[0] && e.dates.out[1]) && e.clocks == e.cells:
		return Time
	case e.truths.all() && !e.mixed && (max(e.pair[0], e.pair[1]) == 1 || e.pair == [2]int{2, 2}):
		return Bool
	case e.objects.all() && e.filled:
		return JSON
	}
	return Text
}

// IsWhole reports whether a column has nothing but integers, be they written 12.0.
func (s *Survey) IsWhole(column int) bool {
	e := &s.columns[column]
	return e.numbers.all() && e.parts == [2]place{}
}

// Columns returns how the columns are read with these types, one for each. It fails if
// that is open, and names the flag that decides.
func (s *Survey) Columns(types []Type) ([]Column, error) {
	columns := make([]Column, len(types))
	for i, t := range types {
		c := Column{Name: s.table.Names[i], Type: t, empty: !s.needless || s.quoted && s.plain}
		var err error
		switch t {
		case Int, Float, Decimal:
			c.decimal, err = s.decimalOf(i)
		case Date, Time:
			c.dates, err = s.datesOf(i)
		}
		if err != nil {
			return nil, err
		}
		columns[i] = c
	}
	return columns, nil
}

// Check returns the first row known not to be read with these columns, or nil. A row of
// units, or a second one of names, is told from other rows.
func (s *Survey) Check(columns []Column) error {
	var first *RowError
	take := func(err error) {
		if bad, ok := errors.AsType[*RowError](err); ok && (first == nil || bad.Row < first.Row) {
			first = bad
		}
	}
	take(s.bad)
	for i := range columns {
		for _, p := range s.columns[i].misfits(&columns[i]) {
			if p.row == 0 {
				continue
			}
			if _, _, err := columns[i].Value(p.cell, false); err != nil {
				take(&RowError{p.row, err})
			}
		}
	}
	take(s.units(columns))
	if first == nil {
		return nil
	}
	return first
}

// misfits returns the first cells that a column of the type may not be able to read.
func (e *evidence) misfits(c *Column) []place {
	switch c.Type {
	case Int:
		return []place{e.numbers.misfit, e.parts[0], e.parts[1]}
	case Float, Decimal:
		return []place{e.numbers.misfit}
	case Bool:
		return []place{e.truths.misfit}
	case Date, Time:
		return []place{e.moments.misfit}
	case JSON:
		return []place{e.values.misfit}
	}
	return nil
}

// units refuses a first row of data that has no value but text, and that in columns that
// have nothing but values below.
func (s *Survey) units(columns []Column) error {
	spoilt, at := 0, 0
	for i := range columns {
		e := &s.columns[i]
		for _, x := range []*tally{&e.numbers, &e.moments, &e.truths} {
			if columns[i].Type == Text && x.misfits == 1 && x.misfit.row == s.first && x.fits > 1 {
				spoilt, at = spoilt+1, i
				break
			}
		}
	}
	if !s.bare || spoilt == 0 || spoilt == 1 && s.filled > 1 || s.table.options.First == s.first {
		return nil
	}
	return &RowError{s.first, fmt.Errorf("column %q has %.40q there, and other values below: is it a row of units, or of names? --rows %d- leaves it out, --rows %d- takes it for data",
		s.table.Names[at], s.columns[at].numbers.misfit.cell, s.first+1, s.first)}
}
