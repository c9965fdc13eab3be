package workbook

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

const (
	mainNamespace = ` xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"`
	relationTypes = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
)

// bookOf returns a workbook with the given content of a worksheet, without the parts in omit. Style 1
// is a date, and style 2 has five digits.
func bookOf(t testing.TB, sheet string, omit ...string) []byte {
	t.Helper()
	relation := func(kind, target string) string {
		return fmt.Sprintf(`<Relationships xmlns="http://schemas.openxmlformats.org/package/2006/relationships"><Relationship Id="a" Type="%s/%s" Target=%q/></Relationships>`, relationTypes, kind, target)
	}
	parts := map[string]string{
		"_rels/.rels":                relation("officeDocument", "/xl/workbook.xml"),
		"xl/_rels/workbook.xml.rels": relation("worksheet", "worksheets/boats.xml"),
		"xl/workbook.xml":            `<workbook` + mainNamespace + ` xmlns:r="` + relationTypes + `"><sheets><sheet name="Boats" sheetId="7" r:id="a"/></sheets></workbook>`,
		"xl/worksheets/boats.xml":    `<worksheet` + mainNamespace + `>` + sheet + `</worksheet>`,
		"xl/sharedStrings.xml":       `<sst` + mainNamespace + `><si><t>1.50</t></si><si><r><t>a</t></r><r><t>_x0042__x005F_x0043_</t></r><rPh><t>sound</t></rPh></si><si><t/></si></sst>`,
		"xl/styles.xml":              `<styleSheet` + mainNamespace + `><numFmts><numFmt numFmtId="164" formatCode="00000"/></numFmts><cellXfs><xf/><xf numFmtId="14"/><xf numFmtId="164"/></cellXfs></styleSheet>`,
	}
	for _, name := range omit {
		delete(parts, name)
	}
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for name, text := range parts {
		to, err := w.CreateHeader(&zip.FileHeader{Name: name})
		must(t, err)
		_, err = io.WriteString(to, text)
		must(t, err)
	}
	must(t, w.Close())
	return out.Bytes()
}

// numbered repeats a text n times, with # replaced by 1 to n.
func numbered(text string, n int) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(strings.ReplaceAll(text, "#", fmt.Sprint(i+1)))
	}
	return all.String()
}

// wantCheap requires that Read returns want, and allocates in proportion to the size of the XML.
func wantCheap(t *testing.T, sheet, want string) {
	t.Helper()
	book := bookOf(t, sheet)
	limit := uint64(1<<20 + 50*len(sheet))
	got := memorytest.Allocated(limit, func() {
		s, err := Read(bytes.NewReader(book), "")
		must(t, err)
		if string(s.CSV) != "\ufeff"+want {
			t.Fatalf("%.80q, want %.80q", s.CSV, want)
		}
	})
	if got > limit {
		t.Errorf("%d bytes are allocated for %d of XML, want at most %d", got, len(sheet), limit)
	}
}

// The distance to a formatted empty cell or row costs no memory.
func TestEmptyCellsTakeNoMemory(t *testing.T) {
	wantCheap(t, "<sheetData>"+numbered(`<row r="#"><c r="A#"><v>#</v></c><c r="XFD#" s="1"/></row>`, 20)+`<row r="1048576" s="1"/></sheetData>`, numbered("#\n", 20))
}

// A sheet with a merged range in each row is decoded once.
func TestManyMergedRanges(t *testing.T) {
	const rows = 2000
	wantCheap(t, "<sheetData>"+numbered(`<row r="#"><c r="A#"><v>#</v></c><c r="B#"/><c r="C#"><v>1</v></c></row>`, rows)+
		"</sheetData><mergeCells>"+numbered(`<mergeCell ref="A#:B#"/>`, rows)+"</mergeCells>", numbered("#,,1\n", rows))
}

// A style that the workbook does not define is the general format, and is reported.
func TestUndefinedStyles(t *testing.T) {
	const sheet = `<sheetData><row><c s="5"><v>1.5</v></c><c s="6"><v>2</v></c></row></sheetData>`
	for _, book := range [][]byte{bookOf(t, sheet, "xl/styles.xml"), bookOf(t, sheet)} {
		s, err := Read(bytes.NewReader(book), "")
		must(t, err)
		if string(s.CSV) != "\ufeff1.5,2\n" || len(s.Notes) != 1 || !strings.Contains(s.Notes[0], "such as A1") {
			t.Errorf("%q, notes %q", s.CSV, s.Notes)
		}
	}
}

var sheetForms = []struct{ sheet, want, note string }{
	{`<sheetData><row><c t="s"><v>0</v></c><c t="s"><v> 1 </v></c><c t="inlineStr"><is><t>2.0</t></is></c><c t="s"><v>2</v></c></row></sheetData>`, "1.50,aB_x0043_,2.0\n", ""},
	{`<sheetData><row/><row><c/><c t="e"><v>#N/A</v></c><c t="str"><f>""</f></c></row><row/></sheetData>`, "\n,#N/A,\n", ""},
	{`<cols><col min="2" max="9" style="1"/></cols><sheetData><row r="1"><c><v>1</v></c><c><v>1</v></c></row><row r="2" s="1"><c><v>2</v></c><c s="2"><v>-2</v></c></row></sheetData>`, "1,1900-01-01\n1900-01-02,-00002\n", ""},
	{`<sheetData><row><c t="s"><v>0</v></c><c><f>A1</f></c></row><row><c s="1"><v>1</v></c></row><row><c s="1"><v>1</v></c></row></sheetData><mergeCells><mergeCell ref="A1:B2"/></mergeCells>`, "1.50,\n1,\n1900-01-01,\n", "such as A1:B2"},
	{`<sheetData><row><c t="s"><v>9</v></c><c><v>1</v></c></row></sheetData>`, ",1\n", "such as A1"},
	{`<sheetData><row><c r="B1"><v>2</v></c><c r="A1"><v>1</v></c></row></sheetData>`, ",2,1\n", "out of order"},
}

// Optional references, rich text, inherited styles and covered cells are read, and damage is reported.
func TestSheetForms(t *testing.T) {
	for i, x := range sheetForms {
		s, err := Read(bytes.NewReader(bookOf(t, x.sheet)), "")
		must(t, err)
		if notes := strings.Join(s.Notes, "\n"); string(s.CSV) != "\ufeff"+x.want || !strings.Contains(notes, x.note) || x.note == "" && notes != "" {
			t.Errorf("form %d: %q with notes %q, want %q with %q", i, s.CSV, notes, x.want, x.note)
		}
	}
}

// No sheet makes the reader panic.
func FuzzSheet(f *testing.F) {
	for _, x := range sheetForms {
		f.Add(x.sheet)
	}
	f.Fuzz(func(t *testing.T, sheet string) { Read(bytes.NewReader(bookOf(t, sheet)), "") })
}
