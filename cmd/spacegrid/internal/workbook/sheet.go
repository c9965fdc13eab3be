package workbook

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

// cellKind is the type that a sheet declares for a value.
type cellKind uint8

const (
	numberCell cellKind = iota
	boolCell
	textCell
)

// cell is a cell with a value or a formula. Rows and columns are counted from 1.
type cell struct {
	value       string
	style       int
	column      int32
	kind        cellKind
	hasFormula  bool
	lacksResult bool // of its formula
}

// row has at least one cell. Its cells are ordered by column.
type row struct {
	number, style int
	cells         []cell
}

func (r *row) width() int { return int(r.cells[len(r.cells)-1].column) }

type columnStyle struct{ from, to, style int }

// worksheet is the sparse content of a sheet, decoded in one pass. excelize's own form has an element
// for every empty cell, and searches all merged ranges on each access.
type worksheet struct {
	rows    []row // ordered by number
	width   int
	columns []columnStyle
	merged  []mergedRange
	// blanks has the empty cells that declare a type, by column and row. One may start a merged range.
	blanks map[[2]int]cellKind

	misplaced, missingText, missingStyle finding
}

// finding counts the cells that have one kind of damage.
type finding struct {
	count int
	first string
}

func (f *finding) add(column, row int) {
	if f.count++; f.count == 1 {
		f.first = cellName(column, row)
	}
}

func cellName(column, row int) string {
	name, _ := excelize.CoordinatesToCellName(column, row) // decoding has checked both
	return name
}

// sheetDecoder fills a worksheet.
type sheetDecoder struct {
	partDecoder
	worksheet

	shared      []string
	formulas    map[string]bool // the ids of the shared formulas
	row, column int             // the latest position; references are optional
}

func decodeSheet(file *excelize.File, name string) (*worksheet, error) {
	part, err := sheetPart(file, name)
	if err != nil {
		return nil, err
	}
	s := &sheetDecoder{worksheet: worksheet{blanks: map[[2]int]cellKind{}}, formulas: map[string]bool{}}
	if s.shared, err = sharedStrings(file); err != nil {
		return nil, fmt.Errorf("the workbook's texts are damaged (%w): %s", err, repair)
	}
	return &s.worksheet, readPart(file, part, "worksheet", func(d partDecoder, e xml.StartElement) error {
		s.partDecoder = d
		switch e.Name.Local {
		case "cols":
			return d.children("col", s.readColumn)
		case "sheetData":
			return d.children("row", s.readRow)
		case "mergeCells":
			return d.children("mergeCell", s.readMerged)
		}
		return d.Skip()
	})
}

func (s *sheetDecoder) readColumn(e xml.StartElement) error {
	from, fromErr := intAttribute(e, "min")
	to, toErr := intAttribute(e, "max")
	style, styleErr := intAttribute(e, "style")
	if style != 0 {
		s.columns = append(s.columns, columnStyle{from, to, style})
	}
	return cmp.Or(fromErr, toErr, styleErr, s.Skip())
}

func (s *sheetDecoder) readMerged(e xml.StartElement) error {
	from, to, _ := strings.Cut(attribute(e, "ref"), ":")
	x1, y1, fromErr := excelize.CellNameToCoordinates(from)
	x2, y2, toErr := excelize.CellNameToCoordinates(cmp.Or(to, from))
	s.merged = append(s.merged, mergedRange{left: min(x1, x2), top: min(y1, y2), right: max(x1, x2), bottom: max(y1, y2)})
	return cmp.Or(fromErr, toErr, s.Skip())
}

func (s *sheetDecoder) readRow(e xml.StartElement) error {
	number, numberErr := intAttribute(e, "r")
	style, styleErr := intAttribute(e, "s")
	if err := cmp.Or(numberErr, styleErr); err != nil {
		return err
	}
	if number == 0 {
		number, style = s.row+1, 0 // only a numbered row passes its style on, as in excelize
	}
	if number < 0 || number > excelize.TotalRows {
		return fmt.Errorf("row %d is outside the %d rows of a sheet: %s", number, excelize.TotalRows, advice)
	}
	if number > s.row {
		s.row, s.column = number, 0
	}
	return s.children("c", func(e xml.StartElement) error {
		c, err := s.readCell(e)
		switch {
		case err != nil:
			return err
		case c.value != "" || c.hasFormula:
			return s.add(c, number, style)
		case c.kind != numberCell:
			s.blanks[[2]int{s.column, s.row}] = c.kind
		}
		return nil
	})
}

func (s *sheetDecoder) readCell(e xml.StartElement) (c cell, err error) {
	s.column++
	if ref := attribute(e, "r"); ref != "" {
		if s.column, _, err = excelize.CellNameToCoordinates(ref); err != nil {
			return c, err
		}
	}
	if c.style, err = intAttribute(e, "s"); err != nil {
		return c, err
	}
	kind, inline, computed := attribute(e, "t"), "", false
	err = s.children("", func(e xml.StartElement) (err error) {
		switch e.Name.Local {
		case "v":
			c.value, err = s.text()
		case "is":
			inline, err = s.richText()
		case "f":
			c.hasFormula = true
			computed, err = s.readFormula(e)
		default:
			err = s.Skip()
		}
		return err
	})
	switch kind {
	case "b":
		c.kind = boolCell
	case "s":
		c.kind, c.value = textCell, s.sharedString(c.value)
	case "inlineStr":
		c.kind, c.value = textCell, cmp.Or(inline, c.value)
	case "str", "d", "e":
		c.kind = textCell
	}
	c.lacksResult = computed && c.value == "" && kind != "str" // there, the result is the empty text
	return c, err
}

// readFormula reports whether a formula has an expression, either its own or a shared one.
func (s *sheetDecoder) readFormula(e xml.StartElement) (bool, error) {
	expression, err := s.text()
	id := attribute(e, "si")
	if id != "" && expression != "" {
		s.formulas[id] = true
	}
	return expression != "" || s.formulas[id], err
}

func (s *sheetDecoder) sharedString(index string) string {
	if index == "" {
		return ""
	}
	if i, err := strconv.Atoi(strings.TrimSpace(index)); err == nil && i >= 0 && i < len(s.shared) {
		return s.shared[i]
	}
	s.missingText.add(s.column, s.row)
	return ""
}

// add stores a cell at the latest position, or after the previous cell if it is out of order.
func (s *sheetDecoder) add(c cell, rowNumber, rowStyle int) error {
	column := s.column
	if n := len(s.rows); n > 0 && s.rows[n-1].number == s.row {
		column = max(column, s.rows[n-1].width()+1)
	} else {
		s.rows = append(s.rows, row{number: s.row, style: rowStyle})
	}
	if column != s.column || rowNumber != s.row {
		s.misplaced.add(s.column, rowNumber)
	}
	switch s.width = max(s.width, column); {
	case column > excelize.MaxColumns:
		return fmt.Errorf("row %d has more than the %d columns of a sheet: %s", s.row, excelize.MaxColumns, advice)
	case len(s.rows) > maxCells/s.width:
		return fmt.Errorf("%d rows of %d columns are more than %d cells: %s", len(s.rows), s.width, maxCells, advice)
	}
	r := &s.rows[len(s.rows)-1]
	c.column = int32(column)
	r.cells = append(r.cells, c)
	return nil
}

// at returns a cell, which may be empty.
func (w *worksheet) at(column, number int) cell {
	if y, ok := slices.BinarySearchFunc(w.rows, number, func(r row, n int) int { return r.number - n }); ok {
		if x, ok := slices.BinarySearchFunc(w.rows[y].cells, column, func(c cell, n int) int { return int(c.column) - n }); ok {
			return w.rows[y].cells[x]
		}
	}
	return cell{kind: w.blanks[[2]int{column, number}]}
}

// columnStyles returns the default style of each column, by its number.
func (w *worksheet) columnStyles() []int {
	styles := make([]int, w.width+1)
	for _, c := range slices.Backward(w.columns) {
		for x := max(c.from, 1); x <= min(c.to, w.width); x++ {
			styles[x] = c.style
		}
	}
	return styles
}

// notes describes the merged ranges and the damage.
func (w *worksheet) notes() (notes []string) {
	if len(w.merged) > 0 {
		m := w.merged[0]
		notes = append(notes, fmt.Sprintf("%d ranges of cells are merged, such as %s:%s; only the first cell of each has the value",
			len(w.merged), cellName(m.left, m.top), cellName(m.right, m.bottom)))
	}
	report := func(f finding, what string) {
		if f.count > 0 {
			notes = append(notes, fmt.Sprintf("%d cells, such as %s, %s", f.count, f.first, what))
		}
	}
	report(w.misplaced, "are stored out of order, and are read into other columns or rows; "+repair)
	report(w.missingText, "refer to a text that the workbook lacks, and are read as empty")
	report(w.missingStyle, "have a style that the workbook lacks, and are read as plain numbers, even if they are dates")
	return notes
}
