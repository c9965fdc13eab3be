package workbook

import (
	"archive/zip"
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"
)

const first = "Sheet1"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func saved(t testing.TB, f *excelize.File) []byte {
	t.Helper()
	b, err := f.WriteToBuffer()
	must(t, err)
	return b.Bytes()
}

// set writes a cell with a number format: an id or a code.
func set(t testing.TB, f *excelize.File, cell string, value, numberFormat any) {
	t.Helper()
	var style excelize.Style
	if code, ok := numberFormat.(string); ok {
		style.CustomNumFmt = &code
	} else {
		style.NumFmt = numberFormat.(int)
	}
	id, err := f.NewStyle(&style)
	must(t, err)
	must(t, f.SetCellValue(first, cell, value))
	must(t, f.SetCellStyle(first, cell, cell, id))
}

func wantCSV(t *testing.T, f *excelize.File, sheet, want string) *Sheet {
	t.Helper()
	s, err := Read(bytes.NewReader(saved(t, f)), sheet)
	must(t, err)
	if got := strings.TrimPrefix(string(s.CSV), "\ufeff"); got != want {
		t.Errorf("%q, want %q", got, want)
	}
	return s
}

// A cell is converted by its value, and its format only says whether that is a date, a time or a code.
func TestCells(t *testing.T) {
	cases := []struct {
		value, format any
		want          string
	}{
		{1234.5678, "#,##0.00", "1234.5678"},
		{0.155, 9, "0.155"},
		{1e300, 0, "1e+300"},
		{int64(9007199254740993), 0, "9007199254740993"},
		{12.5, `[Red]0.0 "days"`, "12.5"},
		{12.5, `0.0\ \m;[$USD-409]General`, "12.5"},
		{1067, "00000", "01067"},
		{"007", 0, "007"},
		{"45356", 14, "45356"},
		{true, 0, "true"},
		{"a, \"b\"\nc", 0, "\"a, \"\"b\"\"\nc\""},
		{45356, 0, "45356"},
		{45356, 14, "2024-03-05"},
		{45356, "[$-407]dd/mm/yy;@", "2024-03-05"},
		{45356, "mmmm", "2024-03-05"},
		{1, 14, "1900-01-01"},
		{45356.5868055556, 14, "2024-03-05 14:05:00"},
		{0.5868055556, "h:mm AM/PM", "14:05:00"},
		{1.5, "[h]:mm", "36:00:00"},
	}
	f, want := excelize.NewFile(), make([]string, len(cases))
	for i, x := range cases {
		cell, _ := excelize.CoordinatesToCellName(i+1, 1)
		set(t, f, cell, x.value, x.format)
		want[i] = x.want
	}
	wantCSV(t, f, "", strings.Join(want, ",")+"\n")
}

// Rows keep their numbers, dates follow the workbook's epoch, and midnight among times is a time.
func TestColumns(t *testing.T) {
	f := excelize.NewFile()
	must(t, f.SetWorkbookProps(&excelize.WorkbookPropsOptions{Date1904: new(true)}))
	set(t, f, "A2", 43894, 22)
	set(t, f, "B2", 1.234, 0)
	set(t, f, "A4", 43894.5, 22)
	if s := wantCSV(t, f, "", "\n2024-03-05 00:00:00,1.234\n\n2024-03-05 12:00:00,\n"); !slices.Equal(s.Points, []bool{false, true}) || s.Notes != nil {
		t.Errorf("points %v, notes %q", s.Points, s.Notes)
	}
}

// Sheets that are not read and cells that are merged are reported.
func TestNotes(t *testing.T) {
	f := excelize.NewFile()
	_, err := f.NewSheet("Boats")
	must(t, err)
	must(t, f.SetCellValue(first, "A1", "cover"))
	must(t, f.SetCellValue("Boats", "A1", "id"))
	must(t, f.MergeCell("Boats", "A1", "A2"))
	for _, x := range [][3]string{{"", "cover\n", `only the sheet "Sheet1"`}, {"boats", "id\n", "such as A1:A2"}} {
		if s := wantCSV(t, f, x[0], x[1]); len(s.Notes) != 1 || !strings.Contains(s.Notes[0], x[2]) {
			t.Errorf("sheet %q: notes %q, want %s", x[0], s.Notes, x[2])
		}
	}
}

// edited returns a workbook with a text of its XML replaced.
func edited(t *testing.T, book []byte, old, new string) []byte {
	t.Helper()
	r, err := zip.NewReader(bytes.NewReader(book), int64(len(book)))
	must(t, err)
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for _, file := range r.File {
		from, err := file.Open()
		must(t, err)
		text, err := io.ReadAll(from)
		must(t, err)
		to, err := w.Create(file.Name)
		must(t, err)
		_, err = io.WriteString(to, strings.Replace(string(text), old, new, 1))
		must(t, err)
	}
	must(t, w.Close())
	return out.Bytes()
}

// A workbook that cannot be read completely is rejected, never read in part.
func TestRefusals(t *testing.T) {
	f := excelize.NewFile()
	must(t, f.SetSheetCol(first, "A1", &[]int{11, 22, 33}))
	book := saved(t, f)
	var empty bytes.Buffer
	must(t, zip.NewWriter(&empty).Close())
	for _, x := range []struct {
		book        []byte
		sheet, want string
	}{
		{book[:len(book)/2], "", "cannot read it"},
		{empty.Bytes(), "", "as CSV"},
		{book, "Boats", `no sheet "Boats"`},
		{edited(t, book, "<v>22</v>", "<v>22</w>"), "", "XML syntax error"},
		{edited(t, book, "<v>22</v>", "<f>A1*2</f><v></v>"), "", "cell A2: its formula has no saved result"},
	} {
		if _, err := Read(bytes.NewReader(x.book), x.sheet); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%v, want %s", err, x.want)
		}
	}
}
