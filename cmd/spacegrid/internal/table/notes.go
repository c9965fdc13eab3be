package table

import (
	"fmt"
	"time"
)

// Notes returns what is read in another way than it is written, or may have been meant in
// another way than it is read: a sentence each, with the flag that changes it. Of a table
// as programs write them there is nothing to say.
func (s *Survey) Notes(columns []Column) []string {
	notes := s.table.Notes()
	for i := range columns {
		notes = append(notes, s.columns[i].notes(&columns[i], s.table.options.Decimal != 0)...)
	}
	return notes
}

// notes returns those of one column. given is whether an option names the decimal mark.
func (e *evidence) notes(c *Column, given bool) []string {
	var notes []string
	note := func(format string, args ...any) {
		notes = append(notes, fmt.Sprintf("column %q: ", c.Name)+fmt.Sprintf(format, args...))
	}
	as := func(t Type) string { return fmt.Sprintf("--type %q", c.Name+"="+t.String()) }
	if c.Type == Text {
		switch {
		case e.truths.all() && !e.mixed && e.pair != [2]int{6, 6}:
			note("%q is kept as text; %s reads it as a truth", e.odd.cell, as(Bool))
		case e.values.all() && e.nested.row > 0:
			note("%.40q is kept as text; %s reads it as JSON", e.nested.cell, as(JSON))
		case e.bytea.all():
			note("%.40q is kept as text; %s reads it as PostgreSQL's bytea", e.first.cell, as(Bytes))
		case e.brackets > 0 && e.brackets == e.numbers.fits && e.numbers.all():
			note("%.40q is kept as text, as every number is in brackets; %s reads them as negative numbers", e.first.cell, as(Float))
		case e.serial.row > 0 && e.moments.fits > 0 && e.dated.fits > e.dated.misfits:
			day, clock, _ := dayNumber(e.serial.cell)
			t := Date
			if clock || e.clocks > 0 {
				t = Time
			}
			note("it is text because it has both dates and numbers; %q in row %d may be a spreadsheet's number for %s, and %s reads it so", e.serial.cell, e.serial.row, show(day, t), as(t))
		case e.numbers.almost() && !isCode(e.numbers.misfit.cell) && longNumeralOf(e.numbers.misfit.cell).ok():
			note("it is text because %.40q in row %d has more digits than a float keeps; %s reads the cells as exact numbers", e.numbers.misfit.cell, e.numbers.misfit.row, as(Decimal))
		case e.numbers.almost() && !isCode(e.numbers.misfit.cell):
			note("it is text because of %.40q in row %d, and %d other cells are numbers; %s --skip-bad reads those and leaves out rows like that", e.numbers.misfit.cell, e.numbers.misfit.row, e.numbers.fits, as(Float))
		case e.moments.almost():
			note("it is text because of %.40q in row %d, and %d other cells are days or times", e.moments.misfit.cell, e.moments.misfit.row, e.moments.fits)
		case e.numbers.all() && e.cells > 0:
			note("%.40q is kept as text, as other numbers have another decimal mark; %s reads it as a number", e.odd.cell, as(Float))
		case e.units.all():
			note("%q is kept as text, as are all numbers with a unit: take it out of the cells to have numbers", e.first.cell)
		case e.moments.all():
			note("it is text, as its days and times are written in several ways")
		}
		if e.padded > 0 {
			note("%d cells have spaces around them, which are kept", e.padded)
		}
		return notes
	}
	if e.odd.row > 0 && c.Type != Bytes {
		if v, ok, err := c.Value(e.odd.cell, false); err == nil && ok && (c.Type != Decimal || v != e.odd.cell) {
			note("%.40q is read as %s; %s keeps the text", e.odd.cell, show(v, c.Type), as(Text))
		}
	}
	if split := e.decimal.split; c.Type == Float && split.row > 0 && !e.decimal.settled() && !given {
		note("%q is read with a decimal point; --decimal , reads %s", split.cell, numeralOf(split.cell).comma)
	}
	if day, clock, ok := dayNumber(e.first.cell); ok && c.Type <= Float && e.dated.all() {
		t := Date
		if clock || c.Type == Float {
			t = Time
		}
		note("if the numbers are days of a spreadsheet, %s reads them: %s is %s", as(t), e.first.cell, show(day, t))
	}
	return notes
}

// almost reports whether some cells do not fit, but no more than half.
func (t *tally) almost() bool { return t.misfits > 0 && t.fits >= t.misfits }

// isCode reports whether a cell is digits with a leading zero, such as a postal code.
func isCode(cell string) bool { return allDigits(cell) && cell[0] == '0' }

// show writes a value for people.
func show(v any, t Type) string {
	at, ok := v.(time.Time)
	switch {
	case t == JSON:
		return "JSON"
	case ok && t == Date:
		return at.Format(time.DateOnly)
	case ok:
		return at.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(v)
}
