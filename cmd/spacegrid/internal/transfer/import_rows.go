package transfer

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// maxRowBytes bounds one row of a file.
const maxRowBytes = table.MaxRowBytes

// The formats of a file.
const (
	formatCSV      = "csv"
	formatLines    = "jsonl"
	formatWorkbook = "xlsx"
)

// rowReader yields the rows of a file: those of a table, or values of JSON.
type rowReader struct {
	row        int // the last one that was read
	values     *table.Values
	keyed      bool   // the first value has a key
	list       string // the field of the first value that holds a list of objects
	table      *table.Table
	database   *databaseRows
	def        *space.Definition // of the space, for its decimal fields; may be nil
	columns    []table.Column
	kept       []keptRow         // read to guess the types, not yet yielded
	absent     []cellCount       // of each column: the cells that say that there is no value
	dayNumbers map[int]cellCount // by column: the numbers that are read as dates
	blank      int               // rows of a table that hold no value
	rounded    string            // says which number was the first to lose digits
}

// cellCount counts the cells of a column that the user is told about.
type cellCount struct {
	count int
	first string
}

// keptRow is what the table gave for one row.
type keptRow struct {
	row *table.Row
	err error
}

// Limits of the sample of a pipe, which is kept in memory to infer the types.
const (
	sampleRows  = 10_000
	sampleBytes = 64 << 20
	// cellOverhead is the memory of a kept cell apart from its text.
	cellOverhead = 17
)

// newRowReader begins to read the rows of a file, which format and its name describe.
func newRowReader(r io.Reader, path string, f *importFlags) (*rowReader, error) {
	file, err := table.Open(r, f.encoding)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	format, err := formatOf(file, path, f.format)
	if err != nil {
		return nil, err
	}
	rows := &rowReader{}
	if format == formatLines {
		rows.keyed = file.Begins(`{"` + lineKey + `"`)
		rows.values, err = table.NewValues(file)
	} else {
		rows.table, err = table.NewTable(file, &f.layout)
	}
	if errors.Is(err, table.ErrEmpty) {
		return nil, fmt.Errorf("%s is %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if rows.table != nil {
		rows.absent = make([]cellCount, len(rows.table.Names))
	}
	return rows, nil
}

// formatOf returns the format that was asked for, that the name of a file tells, or that
// it begins like.
func formatOf(file *table.File, path, asked string) (string, error) {
	switch strings.ToLower(asked) {
	case "":
	case formatCSV, formatLines:
		return strings.ToLower(asked), nil
	case "json", "ndjson":
		return formatLines, nil
	default:
		return "", cli.Usagef("unknown format %q: csv, jsonl or xlsx", asked)
	}
	name := strings.TrimSuffix(strings.ToLower(filepath.Base(path)), ".gz")
	switch filepath.Ext(name) {
	case ".jsonl", ".ndjson", ".json":
		return formatLines, nil
	case ".csv", ".tsv", ".tab":
		if file.IsJSON() {
			return "", cli.Usagef("%s begins like JSON: --format jsonl reads it as that, --format csv as a table", path)
		}
		return formatCSV, nil
	}
	switch {
	case file.IsJSON():
		return formatLines, nil
	case file.IsTable():
		return formatCSV, nil
	}
	return "", cli.Usagef("cannot tell the format of %q from its name, nor from its first lines: give --format csv or jsonl", path)
}

// bad returns err as the error of the current row. A *space.Error becomes text, because it
// would be printed alone, without the row.
func (r *rowReader) bad(err error) error {
	if refused, ok := errors.AsType[*space.Error](err); ok && refused.Detail != "" {
		text := strings.TrimPrefix(refused.Detail, "operation 0: ")
		if refused.Hint != "" {
			text += " (" + refused.Hint + ")"
		}
		err = cli.Usagef("%s", text)
	}
	if r.values != nil {
		return r.values.Bad(err)
	}
	return &table.RowError{Row: r.row, Err: err}
}

// next returns the next row, io.EOF after the last, or a *table.RowError after which it
// can go on.
func (r *rowReader) next() (entryLine, error) {
	if r.table != nil {
		return r.nextOfTable()
	}
	if r.database != nil {
		return r.nextOfDatabase()
	}
	text, err := r.values.Next()
	r.row = r.values.Row()
	if err != nil {
		return entryLine{}, err
	}
	if r.row == 1 {
		r.list = table.ListIn(text)
	}
	r.noteRounded(text)
	l, err := parseLine(r.def, text)
	if err == nil {
		return l, nil
	}
	if clean, spare := table.WithoutSpareCommas(text); spare {
		if l, e := parseLine(r.def, clean); e == nil {
			return l, nil
		}
	}
	return l, r.bad(table.Malformed(text, err))
}

// noteRounded looks whether a number in JSON of the present row loses digits.
func (r *rowReader) noteRounded(text []byte) {
	if r.rounded != "" {
		return
	}
	if n := r.roundedIn(text); n != "" {
		r.rounded = fmt.Sprintf("row %d: %.40s has more digits than a float keeps; it is rounded, as are others like it (in quotes it would stay as it is, as text)", r.row, n)
	}
}

// roundedIn returns the first number in JSON that loses digits, or "". Those of decimal fields lose none.
func (r *rowReader) roundedIn(text []byte) (number string) {
	if number = table.Rounded(text); number == "" || r.values == nil || r.def == nil || !r.def.HasDecimals() {
		return number
	}
	number = ""
	_, _ = msgp.FromJSONWithDigits(nil, text, func(steps []string, digits []byte) bool { // the row reports its own error
		if len(steps) > 0 && steps[0] == lineValue {
			steps = steps[1:]
		}
		if number == "" && !declared.DecimalAt(r.def, steps) {
			number = table.Rounded(digits)
		}
		return true
	})
	return number
}

// noteDayNumber counts a number that is read as a date. It is done here and not in the survey,
// which sees only the beginning of a pipe.
func (r *rowReader) noteDayNumber(column int, cell string, at time.Time) {
	if r.dayNumbers == nil {
		r.dayNumbers = map[int]cellCount{}
	}
	x := r.dayNumbers[column]
	if x.count++; x.count == 1 {
		x.first = fmt.Sprintf("%q in row %d as %s", cell, r.row, at.Format(time.RFC3339))
	}
	r.dayNumbers[column] = x
}

// read returns the next row of a table, also one that was kept.
func (r *rowReader) read() (*table.Row, error) {
	if len(r.kept) > 0 {
		row := r.kept[0]
		r.kept[0], r.kept = keptRow{}, r.kept[1:]
		return row.row, row.err
	}
	return r.table.Next()
}

func (r *rowReader) nextOfTable() (entryLine, error) {
	for {
		row, err := r.read()
		if bad, ok := errors.AsType[*table.RowError](err); ok {
			r.row = bad.Row
		}
		if err != nil {
			return entryLine{}, err
		}
		r.row = row.Number
		fields := make(map[string]any, len(row.Cells))
		for i, cell := range row.Cells {
			v, ok, err := r.columns[i].Value(cell, row.Quoted[i])
			if err != nil {
				return entryLine{}, r.bad(err)
			}
			if r.columns[i].Type == table.JSON {
				r.noteRounded([]byte(cell))
			}
			if r.columns[i].ReadsAsDayNumber(cell) {
				r.noteDayNumber(i, cell, v.(time.Time))
			}
			if ok {
				fields[r.columns[i].Name] = v
			} else if cell != "" {
				if r.absent[i].count++; r.absent[i].count == 1 {
					r.absent[i].first = cell
				}
			}
		}
		if len(fields) == 0 {
			r.blank++
			continue
		}
		value, err := grid.FieldsOf(fields)
		if err != nil {
			return entryLine{}, r.bad(err)
		}
		return entryLine{kind: grid.Fields, value: value}, nil
	}
}

// look shows the rows of a table to a survey: all, or the first ones, which are kept.
func (r *rowReader) look(s *table.Survey, keep bool) error {
	for size := 0; !keep || len(r.kept) < sampleRows && size < sampleBytes; {
		row, err := r.table.Next()
		_, bad := errors.AsType[*table.RowError](err)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case bad:
			s.Fail(err)
		case err != nil:
			return err
		default:
			s.See(row)
		}
		if !keep {
			continue
		}
		if row != nil {
			row = &table.Row{Number: row.Number, Cells: slices.Clone(row.Cells), Quoted: slices.Clone(row.Quoted)}
			for _, cell := range row.Cells {
				size += len(cell) + cellOverhead
			}
		}
		r.kept = append(r.kept, keptRow{row, err})
	}
	return nil
}

type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}
