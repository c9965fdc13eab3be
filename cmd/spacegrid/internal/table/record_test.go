package table

import (
	"reflect"
	"testing"
)

// Line breaks in a quoted cell are kept as written, however the file ends its rows.
func TestLineBreaksInCells(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, cell := range []string{"a\r\nb", "a\nb", "a\rb", "a\r\n\r\nb\nc\rd\r\n"} {
			got, _, err := readTable("id,note"+end+`1,"`+cell+`"`+end+"2,plain"+end, "", &Options{}, nil)
			want := []map[string]any{{"id": int64(1), "note": cell}, {"id": int64(2), "note": "plain"}}
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%q in rows that end with %q: %q, %v", cell, end, got, err)
			}
		}
	}
}
