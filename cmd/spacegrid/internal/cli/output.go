package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"
)

// Table is rows for people. All rows have as many cells as the header.
type Table struct {
	Header []string
	rows   [][]string
}

// Add appends a row. Cells with control characters are quoted.
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = Quoted(fmt.Sprint(c))
	}
	t.rows = append(t.rows, row)
}

// Len returns the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Quoted returns s, in quotes and with escapes if it would disturb the layout of a terminal.
func Quoted(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, isControl) {
		return strconv.Quote(s)
	}
	return s
}

// isControl reports whether a character moves the cursor or changes the direction of text.
func isControl(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Show writes v as one JSON line, or the table, as the flags say.
func (a *App) Show(v any, t *Table) error {
	if a.Flags.Output == OutputJSON {
		return a.JSON(v)
	}
	w := tabwriter.NewWriter(a.Out, 0, 4, 2, ' ', 0)
	line := func(cells []string) {
		for i, c := range cells {
			if i > 0 {
				fmt.Fprint(w, "\t")
			}
			fmt.Fprint(w, c)
		}
		fmt.Fprintln(w)
	}
	line(t.Header)
	for _, r := range t.rows {
		line(r)
	}
	return w.Flush()
}

// JSON writes v as one line of JSON.
func (a *App) JSON(v any) error {
	e := json.NewEncoder(a.Out)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// IsTerminal reports whether a writer is a terminal that shows colours and moves
// its cursor.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
