package pgtable

import "bytes"

// copyEscapes maps the letter after a backslash to the byte that COPY TO has replaced by it.
var copyEscapes = [256]byte{'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v', '\\': '\\'}

// SplitCopyLine appends to row the columns of one line of COPY … TO STDOUT in text format, with nil
// for NULL. It unescapes in place, so the columns are slices of line, which is overwritten.
func SplitCopyLine(row [][]byte, line []byte) [][]byte {
	for text := range bytes.SplitSeq(bytes.TrimSuffix(line, []byte("\n")), []byte("\t")) {
		switch at := bytes.IndexByte(text, '\\'); {
		case at < 0:
		case string(text) == `\N`:
			text = nil
		default:
			for i := at; i < len(text); i, at = i+1, at+1 {
				c := text[i]
				if c == '\\' && i+1 < len(text) {
					i++
					c = copyEscapes[text[i]]
				}
				text[at] = c
			}
			text = text[:at]
		}
		row = append(row, text)
	}
	return row
}
