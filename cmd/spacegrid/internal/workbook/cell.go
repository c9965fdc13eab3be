package workbook

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

// format is what a number format says about the meaning of a number.
type format uint8

const (
	plain     format = iota
	date             // days since the workbook's epoch
	clock            // a time of day or a duration, in days
	padded           // a code with leading zeros
	undefined        // the workbook lacks the style
)

const (
	// lastDay is 9999-12-31, after which spreadsheets show no date.
	lastDay = 2_958_465
	// maxDigits is the length from which a number is written with an exponent.
	maxDigits = 40
)

// literals matches the parts of a format code that are no placeholders: quoted and escaped text,
// padding, colours, locales and conditions. Elapsed time, such as [h], is a placeholder.
var literals = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^\]]*[^\]hms][^\]]*\]|general|am/pm|a/p`)

// cellReader converts the raw values of a sheet to text.
type cellReader struct {
	file     *excelize.File
	sheet    *worksheet
	scratch  *excelize.File // has one cell, for display
	date1904 bool
	formats  map[int]format // by style

	points []bool  // by column: a number has a decimal point
	clocks []bool  // by column: a date has a time of day
	days   []*cell // dates at midnight
}

func newCellReader(file *excelize.File, sheet *worksheet) (*cellReader, error) {
	props, err := file.GetWorkbookProps()
	return &cellReader{
		file: file, sheet: sheet, date1904: props.Date1904 != nil && *props.Date1904,
		formats: map[int]format{}, points: make([]bool, sheet.width), clocks: make([]bool, sheet.width),
	}, err
}

// convert replaces the raw values in place.
func (c *cellReader) convert() (err error) {
	merged, columnStyles := newMergeSweep(c.sheet), c.sheet.columnStyles()
	for _, r := range c.sheet.rows {
		merged.advance(r.number)
		for i := range r.cells {
			own := &r.cells[i]
			column, shown := int(own.column), own
			if m := merged.covering(column); m != nil {
				shown = &m.first
			}
			if own.value, err = c.text(own, shown, r.number, cmp.Or(own.style, r.style, columnStyles[column])); err != nil {
				return fmt.Errorf("cell %s: %w", cellName(column, r.number), err)
			}
		}
	}
	// A column has one type, so among times a date is the time at midnight.
	for _, day := range c.days {
		if c.clocks[day.column-1] {
			day.value += " 00:00:00"
		}
	}
	return nil
}

// text converts a cell. shown decides its type: the cell itself, or the first one of its merged range.
func (c *cellReader) text(own, shown *cell, row, style int) (string, error) {
	raw, column := own.value, own.column-1
	x, notNumeric := strconv.ParseFloat(raw, 64)
	switch {
	case shown.lacksResult: // as libraries write formulas
		return "", errors.New("its formula has no saved result: " + repair)
	case notNumeric != nil, shown.kind == textCell:
		return raw, nil //nolint:nilerr // it is text
	case shown.kind == boolCell:
		return strconv.FormatBool(x != 0), nil
	}
	f := c.formatOf(style)
	switch inRange := x >= 0 && math.Floor(x) <= lastDay; {
	case f == undefined:
		c.sheet.missingStyle.add(int(own.column), row)
	case f == padded && x == math.Trunc(x):
		return c.display(shown)
	case inRange && (f == clock || f == date && x < 1 && !c.date1904):
		seconds := int64(math.Round(x * 24 * 60 * 60))
		return fmt.Sprintf("%02d:%02d:%02d", seconds/3600, seconds/60%60, seconds%60), nil
	case inRange && f == date:
		at := c.timeOf(x)
		if at.Equal(at.Truncate(24 * time.Hour)) {
			c.days = append(c.days, own)
			return at.Format(time.DateOnly), nil
		}
		c.clocks[column] = true
		return at.Format(time.DateTime + ".999"), nil
	}
	if _, err := strconv.ParseInt(raw, 10, 64); err == nil {
		return raw, nil // a float might round it
	}
	text := strconv.FormatFloat(x, 'f', -1, 64)
	if len(text) > maxDigits {
		text = strconv.FormatFloat(x, 'e', -1, 64)
	}
	c.points[column] = c.points[column] || strings.Contains(text, ".")
	return text, nil
}

// timeOf converts a day number to the millisecond, which is the precision of spreadsheets.
func (c *cellReader) timeOf(days float64) time.Time {
	epoch := time.Date(1899, time.December, 30, 0, 0, 0, 0, time.UTC)
	switch {
	case c.date1904:
		epoch = time.Date(1904, time.January, 1, 0, 0, 0, 0, time.UTC)
	case days < 60: // the format counts a 29 February 1900
		days++
	}
	whole, fraction := math.Modf(days)
	return epoch.AddDate(0, 0, int(whole)).Add(time.Duration(fraction * float64(24*time.Hour))).Round(time.Millisecond)
}

// display returns a number as a spreadsheet shows it. excelize formats only cells of a sheet that it
// has decoded, so the number is put into an empty workbook with the same styles.
func (c *cellReader) display(number *cell) (string, error) {
	const sheet, name = "Sheet1", "A1"
	if c.scratch == nil {
		c.scratch = excelize.NewFile()
		c.scratch.Styles = c.file.Styles
	}
	if err := errors.Join(c.scratch.SetCellDefault(sheet, name, number.value), c.scratch.SetCellStyle(sheet, name, name, number.style)); err != nil {
		return "", err
	}
	return c.scratch.GetCellValue(sheet, name)
}

func (c *cellReader) formatOf(id int) format {
	if f, known := c.formats[id]; known {
		return f
	}
	style, err := c.file.GetStyle(id)
	switch {
	case err != nil && id == 0: // a workbook need not have styles
		c.formats[id] = plain
	case err != nil:
		c.formats[id] = undefined
	case style.CustomNumFmt != nil:
		c.formats[id] = customFormat(*style.CustomNumFmt)
	default:
		c.formats[id] = builtInFormat(style.NumFmt)
	}
	return c.formats[id]
}

// builtInFormat classifies the predefined formats, including those of East Asian and Thai locales.
func builtInFormat(id int) format {
	switch {
	case id >= 18 && id <= 21, id == 32, id == 33, id >= 45 && id <= 47, id == 75, id == 76, id >= 78 && id <= 80:
		return clock
	case id >= 14 && id <= 22, id >= 27 && id <= 36, id >= 50 && id <= 58, id >= 71 && id <= 81:
		return date
	}
	return plain
}

func customFormat(code string) format {
	if len(code) > 1 && strings.Trim(code, "0") == "" {
		return padded
	}
	switch code = literals.ReplaceAllString(strings.ToLower(code), ""); {
	case strings.ContainsAny(code, "yd"):
		return date
	case strings.ContainsAny(code, "hs"), strings.Contains(code, "[m"):
		return clock
	case strings.Contains(code, "m"):
		return date
	}
	return plain
}
