package table

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
)

// headBytes is how much of the beginning of a file is looked at to tell what it is. It
// holds hundreds of rows.
const headBytes = 256 << 10

// File is a file as text.
type File struct {
	r        *bufio.Reader
	head     []byte // what r begins with, headBytes at most
	whole    bool   // head is all there is
	encoding string // given or told by the first bytes, "" for UTF-8 that nobody has promised
	replaces bool   // bytes that the encoding does not have come as U+FFFD
}

// foreign lists how files begin that are no text, or text that is not read.
var foreign = []struct{ begin, kind, do string }{
	{"PK\x03\x04", "a workbook or another zip archive", "import an .xlsx file without --format and without gzip; save another workbook as CSV (UTF-8), or unpack the archive"},
	{"\xd0\xcf\x11\xe0", "a workbook of an old kind (.xls), or one with a password", "open it in the spreadsheet and save it as .xlsx without a password, or as CSV (UTF-8)"},
	{"PAR1", "Parquet", "write it as CSV or JSON lines with the program that made it"},
	{"SQLite format 3\x00", "an SQLite database", "write the table as CSV: sqlite3 -header -csv FILE 'select * from TABLE'"},
	{"PGDMP", "an archive of pg_dump", "write the table as CSV: COPY … TO … (FORMAT csv, HEADER)"},
	{"%PDF-", "a PDF", "save the table as CSV where it comes from"},
	{"BZh", "compressed by bzip2", "unpack it first, or compress it by gzip"},
	{"\xfd7zXZ", "compressed by xz", "unpack it first, or compress it by gzip"},
	{"\x28\xb5\x2f\xfd", "compressed by zstd", "unpack it first, or compress it by gzip"},
	{"\xff\xfe\x00\x00", "text in UTF-32", "save it in UTF-8"},
	{"\x00\x00\xfe\xff", "text in UTF-32", "save it in UTF-8"},
	{"<!DOCTYPE html", "a web page", "save what it shows as CSV, or give the address of the file itself"},
	{"<html", "a web page", "save what it shows as CSV, or give the address of the file itself"},
	{"<?xml", "XML", "write it as CSV or JSON lines"},
}

// Open begins to read a file as text. It unpacks gzip, drops a byte order mark and
// turns other encodings into UTF-8: the one of that name, as web pages name them
// (windows-1252, shift_jis, …), or if the name is empty UTF-16 where the first bytes tell
// it. Other bytes come as they are.
//
// It blocks until 256 KiB are there, or the end. What is no text is refused, with advice.
func Open(r io.Reader, name string) (*File, error) {
	in := bufio.NewReaderSize(r, headBytes)
	if begin, _ := in.Peek(2); string(begin) == "\x1f\x8b" {
		z, err := gzip.NewReader(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReaderSize(z, headBytes)
	}
	head, err := in.Peek(headBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for _, f := range foreign {
		if len(head) >= len(f.begin) && strings.EqualFold(string(head[:len(f.begin)]), f.begin) {
			return nil, fmt.Errorf("this is %s: %s", f.kind, f.do)
		}
	}
	t := &File{encoding: strings.ToLower(name)}
	if t.encoding == "" {
		t.encoding = unicodeOf(head)
	}
	from, err := encodingOf(t.encoding)
	if err != nil {
		return nil, err
	}
	if from != nil {
		t.replaces = true
		in = bufio.NewReaderSize(from.NewDecoder().Reader(in), headBytes)
	}
	if begin, _ := in.Peek(3); string(begin) == "\ufeff" {
		_, _ = in.Discard(3) // they are there
		t.encoding = "utf-8"
	}
	head, err = in.Peek(headBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if bytes.Count(head, []byte{0}) > len(head)/100 {
		return nil, errors.New("this is no text: it has bytes of zero; save it as CSV or JSON lines")
	}
	t.r, t.head, t.whole = in, head, err != nil
	return t, nil
}

// unicodeOf returns the encoding that the first bytes tell: UTF-16 has a byte order mark,
// or zeros in every other place where text is in Latin letters.
func unicodeOf(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return "utf-16le"
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return "utf-16be"
	}
	var zeros [2]int
	for i, c := range head {
		if c == 0 {
			zeros[i%2]++
		}
	}
	most := len(head) / 4
	switch {
	case zeros[1] > most && zeros[0] <= most/10:
		return "utf-16le"
	case zeros[0] > most && zeros[1] <= most/10:
		return "utf-16be"
	}
	return ""
}

// encodingOf returns what decodes an encoding, nil for UTF-8.
func encodingOf(name string) (encoding.Encoding, error) {
	switch name {
	case "", "utf-8", "utf8":
		return nil, nil
	case "utf-16": // the order is told by a mark
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), nil
	}
	from, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("there is no encoding %q: use utf-8, utf-16, windows-1252, windows-1250, shift_jis or another that web pages have", name)
	}
	return from, nil
}

// western returns text whose bytes are not UTF-8 as Windows-1252, of which Latin-1 is a
// part, and whether it reads like text then. The letters of other encodings come out as
// letters with accents one behind another, or as signs within words.
func western(s string) (string, bool) {
	text, err := charmap.Windows1252.NewDecoder().String(s)
	if err != nil {
		return s, false
	}
	run := 0        // letters with accents, one behind another
	letter := false // the one before
	for _, r := range text {
		switch {
		case r == utf8.RuneError || r >= 0x80 && r < 0xa0:
			return s, false // Windows-1252 does not have the byte
		case r < 0x80:
			letter = r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
			run = 0
		case r >= 0xc0 && r != 0xd7 && r != 0xf7 || strings.ContainsRune("ŠšŽžŒœŸªº", r):
			if run++; run > 2 {
				return s, false
			}
			letter = true
		case letter && strings.ContainsRune("¡¢£¤¥¦¨©ª¬¯±³´µ¶¹¼½¾¿‡ˆ‰", r):
			return s, false
		default:
			letter, run = false, 0
		}
	}
	return text, true
}
