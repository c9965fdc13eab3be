package table

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Table reads the rows of a table.
type Table struct {
	Names []string // of the columns

	layout  *layout
	options Options
	scan    *scanner
	letters letters
	waiting *Row // read to see whether a row is the last
	failed  error
	ended   bool
	repeats int // rows that name the columns again
}

// Row is a row of data.
type Row struct {
	Number int      // counted from 1, blank rows and those above the header too
	Cells  []string // one for each name of the table, "" where there is none
	Quoted []bool   // which of them were in quotes
}

func (r *Row) clone() *Row { return &Row{r.Number, slices.Clone(r.Cells), slices.Clone(r.Quoted)} }

// NewTable finds out how a table is written, as far as o does not say it. Where that
// leaves several meanings, the error names the flag that decides.
func NewTable(t *File, o *Options) (*Table, error) {
	l, err := findLayout(t, o)
	if err != nil {
		return nil, err
	}
	out := &Table{
		layout: l, options: *o,
		scan:    newScanner(t.r, t.head, l.separator),
		letters: letters{known: t.encoding != "", lossy: t.replaces},
	}
	for i, name := range l.header.names {
		name, err := out.letters.read(name)
		if err != nil {
			return nil, fmt.Errorf("header: %w", err)
		}
		if !l.header.none[i] {
			out.Names = append(out.Names, name)
		}
	}
	return out, nil
}

// Notes returns what was found out of the table that its reader should be told, a
// sentence each.
func (t *Table) Notes() []string {
	notes := append(slices.Clone(t.layout.notes), t.letters.note()...)
	if t.repeats > 0 {
		notes = append(notes, fmt.Sprintf("%d rows that name the columns again are left out", t.repeats))
	}
	return notes
}

// Respell gives columns the names that others have for them, where they differ in capitals,
// or in _ for a space: the key, and the fields that a space declares. It returns what it
// did, or "".
//
// Who calls the key order_no, while the header has Order No, calls all fields like that: if
// nothing is declared, and no two columns would have one name, all names are so spelt.
func (t *Table) Respell(key string, declared []string) string {
	var did []string
	take := func(i int, name string) {
		if name != t.Names[i] {
			did = append(did, fmt.Sprintf("%q as %q", t.Names[i], name))
			t.Names[i] = name
		}
	}
	same := func(name string) int {
		if slices.Contains(t.Names, name) {
			return -1
		}
		return slices.IndexFunc(t.Names, func(n string) bool { return snake(n) == snake(name) })
	}
	for _, name := range declared {
		if i := same(name); i >= 0 && !slices.Contains(declared, t.Names[i]) {
			take(i, name)
		}
	}
	if i := same(key); i >= 0 {
		spelt := slices.Clone(t.Names)
		for _, spell := range []func(string) string{strings.ToLower, snake} {
			if spell(t.Names[i]) != key || len(declared) > 0 {
				continue
			}
			for j, name := range t.Names {
				spelt[j] = spell(name)
			}
			break
		}
		if len(slices.Compact(slices.Sorted(slices.Values(spelt)))) < len(spelt) {
			spelt = slices.Clone(t.Names)
		}
		spelt[i] = key
		for j, name := range spelt {
			take(j, name)
		}
	}
	if len(did) == 0 {
		return ""
	}
	return "the names of columns are read as the key and the fields of the space are written: " + strings.Join(did, ", ")
}

// snake writes a name in the way of many programs: order_no.
func snake(name string) string { return strings.ReplaceAll(strings.ToLower(name), " ", "_") }

// Next returns the next row of data, io.EOF after the last, or a *RowError after which it
// can go on. The row is the caller's until the next call.
func (t *Table) Next() (*Row, error) {
	row, err := t.take()
	if err != nil || !endsWithTotal(row) || t.options.Last == row.Number {
		return row, err
	}
	last := row.clone()
	t.waiting, t.failed = t.take()
	if t.waiting != nil {
		t.waiting = t.waiting.clone()
	}
	if !errors.Is(t.failed, io.EOF) {
		return last, nil
	}
	return nil, &RowError{last.Number, fmt.Errorf("it is the last and begins with %q, as a row of totals does: --rows -%d leaves it out, --rows -%d takes it for data",
		firstFilled(last), last.Number-1, last.Number)}
}

// take returns the next row of data as it stands.
func (t *Table) take() (*Row, error) {
	if t.waiting != nil || t.failed != nil {
		row, err := t.waiting, t.failed
		t.waiting, t.failed = nil, nil
		return row, err
	}
	for !t.ended {
		rec, err := t.scan.next()
		if t.scan.row <= t.layout.header.row || t.scan.row < t.options.First {
			if _, unread := errors.AsType[*RowError](err); unread || err == nil {
				continue
			}
		}
		if t.options.Last > 0 && t.scan.row > t.options.Last {
			break
		}
		if err != nil {
			return nil, err
		}
		switch {
		case rec.blank():
		case t.layout.fenced && rec.cells[0] == fence:
			t.ended = true
		case t.layout.fenced && strings.HasPrefix(rec.cells[0], fence), t.layout.header.row == 0 && rec.row == 1 && isSeparatorRow(rec):
		case len(t.Names) > 1 && t.named(rec):
			t.repeats++
		default:
			return t.row(rec)
		}
	}
	t.ended = true
	return nil, io.EOF
}

// isSeparatorRow reports whether a first row is sep=;.
func isSeparatorRow(r *record) bool {
	return len(r.cells[0]) >= 4 && strings.EqualFold(r.cells[0][:4], "sep=")
}

// named reports whether a row names the columns.
func (t *Table) named(rec *record) bool {
	for i, name := range t.layout.header.names {
		if i >= len(rec.cells) || trim(rec.cells[i]) != name {
			return false
		}
	}
	return true
}

// row puts the cells of a record below the names of the columns.
func (t *Table) row(rec *record) (*Row, error) {
	names, n := t.layout.header.names, 0
	for i, cell := range rec.cells {
		if t.layout.spaced && !rec.quoted[i] {
			cell = trim(cell)
		}
		text, err := t.letters.read(cell)
		if err != nil {
			return nil, &RowError{rec.row, fmt.Errorf("column %s: %w", t.title(n), err)}
		}
		if i < len(names) && !t.layout.header.none[i] {
			rec.cells[n], rec.quoted[n] = text, rec.quoted[i]
			n++
		} else if trim(text) != "" {
			return nil, &RowError{rec.row, fmt.Errorf("cell %d, %.40q, stands below no name: is there a separator in a cell without quotes? (--rows leaves out what stands below the data)", i+1, text)}
		}
	}
	if n < len(t.Names) {
		return nil, &RowError{rec.row, fmt.Errorf("it has %d cells, and there are %d columns (--rows leaves out what stands below the data)", len(rec.cells), len(t.Names))}
	}
	return &Row{rec.row, rec.cells[:n], rec.quoted[:n]}, nil
}

// title names a column in a message.
func (t *Table) title(column int) string {
	if column < len(t.Names) && t.Names[column] != "" {
		return fmt.Sprintf("%q", t.Names[column])
	}
	return fmt.Sprint(column + 1)
}

// totals are the words that a row of totals begins with.
var totals = []string{"total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "total general", "somme", "suma", "totale", "totaal", "итого", "合計"}

// endsWithTotal reports whether a row may be one of totals.
func endsWithTotal(r *Row) bool {
	if len(r.Cells) < 2 {
		return false
	}
	cell := firstFilled(r)
	return len(cell) <= 20 && slices.Contains(totals, strings.ToLower(strings.TrimSuffix(cell, ":")))
}

func firstFilled(r *Row) string {
	for _, cell := range r.Cells {
		if text := trim(cell); text != "" {
			return text
		}
	}
	return ""
}
