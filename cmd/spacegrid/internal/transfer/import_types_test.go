package transfer

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// A column is read as the space declares it, whatever its cells look like.
func TestUseDeclared(t *testing.T) {
	columns := []string{"zip", "a.b", "n", "at", "new", "tags"}
	types := []table.Type{table.Int, table.Int, table.Bool, table.Date, table.Int, table.Text}
	useDeclared(types, columns, declaredTypes([]space.Field{
		{Path: "gone", Type: predicate.Int}, {Path: "zip", Type: predicate.String}, {Path: "a.b", Type: predicate.String},
		{Path: `"a.b"`, Type: predicate.Float}, {Path: "n", Type: predicate.Number}, {Path: "at", Type: predicate.Time},
		{Path: "tags", Type: predicate.List},
	}))
	if want := []table.Type{table.Text, table.Float, table.Float, table.Time, table.Int, table.JSON}; !slices.Equal(types, want) {
		t.Errorf("the types are %v, want %v", types, want)
	}
}

// Of standard input the first rows are kept to guess from, and then come like all
// the others.
func TestSample(t *testing.T) {
	rows, err := newRowReader(strings.NewReader("a,b\n1,x\nbad\n2,y\n"), "-", &importFlags{format: "csv"})
	if err != nil {
		t.Fatal(err)
	}
	s := table.NewSurvey(rows.table)
	if err := rows.look(s, true); err != nil {
		t.Fatal(err)
	}
	if rows.columns, err = s.Columns([]table.Type{s.Guess(0), s.Guess(1)}); err != nil {
		t.Fatal(err)
	}
	if a, b := rows.columns[0].Type, rows.columns[1].Type; a != table.Int || b != table.Text {
		t.Fatalf("the types are %v and %v", a, b)
	}
	var got []string
	for {
		_, err := rows.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			got = append(got, err.Error()[:len("row 3")])
			continue
		}
		got = append(got, "ok")
	}
	if !slices.Equal(got, []string{"ok", "row 3", "ok"}) {
		t.Errorf("the rows are %v", got)
	}
}

// The format of a file is told by its name, or else by what it begins with.
func TestFormatOf(t *testing.T) {
	for _, x := range []struct{ path, asked, text, want string }{
		{"a.csv", "", "a\n1\n", formatCSV},
		{"a.CSV.gz", "", "a\n1\n", formatCSV},
		{"a.JSONL", "", "{}\n", formatLines},
		{"a.json", "", "", formatLines},
		{"a", "", "\n[ {\"a\":1} ]", formatLines},
		{"a.txt", "", "a;b\n1;2\n", formatCSV},
		{"-", "", "a,b\n1,2\n", formatCSV},
		{"-", "json", "", formatLines},
		{"a.txt", "csv", "{}", formatCSV},
		{"a.txt", "", "Dear all\nwe have boats\n", ""},
		{"a.csv", "", `{"a":1}`, ""},
		{"a.csv", "xml", "a", ""},
	} {
		file, err := table.Open(strings.NewReader(x.text), "")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := formatOf(file, x.path, x.asked); got != x.want || (err == nil) != (x.want != "") {
			t.Errorf("%s, asked for %q, with %q: %q, %v", x.path, x.asked, x.text, got, err)
		}
	}
}
