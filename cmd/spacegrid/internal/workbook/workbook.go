package workbook

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"
)

// Magic is how a workbook begins, like any zip archive.
const Magic = "PK\x03\x04"

// The unpacked workbook, the filled cells of the sheet and its CSV text are held in memory.
const (
	maxBytes = 128 << 20 // of a workbook, packed or unpacked
	maxCells = 16 << 20  // of the rows that are not blank, including their empty cells
)

const (
	advice = "save the sheet as CSV (UTF-8)"
	repair = "open the workbook in a spreadsheet and save it again"
)

// Sheet is a converted sheet.
type Sheet struct {
	CSV    []byte   // UTF-8 with a byte order mark, separated by commas
	Points []bool   // which columns have numeric cells with a decimal point
	Notes  []string // what the user should be told, a sentence each
}

// Read converts the sheet with a name, or the first visible one if name is empty.
func Read(r io.Reader, name string) (*Sheet, error) {
	packed, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(packed) > maxBytes {
		return nil, fmt.Errorf("the workbook is larger than %d MiB: %s", maxBytes>>20, advice)
	}
	file, err := excelize.OpenReader(bytes.NewReader(packed), excelize.Options{UnzipSizeLimit: maxBytes, UnzipXMLSizeLimit: maxBytes})
	if err != nil {
		return nil, fmt.Errorf("cannot read it as an .xlsx workbook of at most %d MiB unpacked (%w): %s", maxBytes>>20, err, advice)
	}
	defer func() { _ = file.Close() }() // it was only read
	s := &Sheet{}
	if name, err = s.choose(file, name); err != nil {
		return nil, err
	}
	if err := s.convert(file, name); err != nil {
		return nil, fmt.Errorf("sheet %q: %w", name, err)
	}
	return s, nil
}

// choose returns the name of the sheet to read.
func (s *Sheet) choose(file *excelize.File, asked string) (string, error) {
	names := file.GetSheetList()
	at := slices.IndexFunc(names, func(name string) bool {
		visible, _ := file.GetSheetVisible(name) // a sheet with an invalid name cannot be read anyway
		return asked == "" && visible || strings.EqualFold(name, asked)
	})
	switch {
	case len(names) == 0:
		return "", errors.New("this is a zip archive, but no .xlsx workbook: unpack it, or " + advice)
	case at < 0:
		return "", fmt.Errorf("there is no sheet %q: --sheet takes one of %q", asked, names)
	case asked == "" && len(names) > 1:
		s.Notes = append(s.Notes, fmt.Sprintf("only the sheet %q is read; --sheet takes one of %q", names[at], names))
	}
	return names[at], nil
}

func (s *Sheet) convert(file *excelize.File, name string) error {
	sheet, err := decodeSheet(file, name)
	if err != nil {
		return err
	}
	cells, err := newCellReader(file, sheet)
	if err != nil {
		return err
	}
	if err := cells.convert(); err != nil {
		return err
	}
	s.Notes = append(s.Notes, sheet.notes()...)
	text := bytes.NewBufferString("\ufeff")
	w, record, written := csv.NewWriter(text), make([]string, sheet.width), 0
	for _, r := range sheet.rows {
		for range r.number - written - 1 {
			if err := w.Write(nil); err != nil {
				return err
			}
		}
		clear(record)
		for _, c := range r.cells {
			record[c.column-1] = c.value
		}
		if err := w.Write(record); err != nil {
			return err
		}
		written = r.number
	}
	w.Flush()
	s.CSV, s.Points = text.Bytes(), cells.points
	return w.Error()
}
