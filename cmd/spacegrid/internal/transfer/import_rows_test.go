package transfer

import (
	"io"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
)

// The sample of a pipe ends at its limit in bytes, however few rows that is.
func TestSampleIsBoundedInBytes(t *testing.T) {
	const rowBytes = 1 << 20
	row := "1," + strings.Repeat("x", rowBytes) + "\n"
	parts := []io.Reader{strings.NewReader("id,text\n")}
	for range sampleBytes/rowBytes + 2 {
		parts = append(parts, strings.NewReader(row))
	}
	rows, err := newRowReader(io.MultiReader(parts...), "-", &importFlags{format: formatCSV})
	if err == nil {
		err = rows.look(table.NewSurvey(rows.table), true)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(rows.kept) != sampleBytes/rowBytes {
		t.Errorf("%d rows of 1 MiB are kept", len(rows.kept))
	}
}
