package transfer

import (
	"bufio"
	"bytes"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/workbook"
)

// convertWorkbook replaces an input that is a workbook with the CSV text of one sheet, and sets the
// flags that describe that text. It returns what the user should be told.
func (in *importInput) convertWorkbook(f *importFlags) ([]string, error) {
	r := bufio.NewReader(in.Reader)
	in.Reader = r
	begin, _ := r.Peek(len(workbook.Magic)) // the next read finds the end or the error again
	if !strings.EqualFold(f.format, formatWorkbook) && (f.format != "" || string(begin) != workbook.Magic) {
		if f.sheet != "" {
			return nil, cli.Usagef("--sheet applies only to .xlsx workbooks")
		}
		return nil, nil
	}
	if f.separator != "" || f.encoding != "" {
		return nil, cli.Usagef("--separator and --encoding do not apply to a workbook")
	}
	sheet, err := workbook.Read(r, f.sheet)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.path, err)
	}
	text := bytes.NewReader(sheet.CSV)
	in.Reader, in.seekable, in.size = text, text, text.Size()
	f.format, f.layout.Separator, f.layout.Points = formatCSV, ',', sheet.Points
	return sheet.Notes, nil
}
