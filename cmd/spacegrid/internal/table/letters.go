package table

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// letters watches over the encoding of a file that says none. Either all of its text is
// UTF-8, or all is Windows-1252.
type letters struct {
	known  bool // the encoding was given, or told by the first bytes
	lossy  bool // what the encoding does not have came as U+FFFD
	utf8   bool // a letter beyond ASCII was UTF-8
	others int  // texts that were read as Windows-1252
	sample string
}

// read returns a text in UTF-8, or says why that cannot be told.
func (l *letters) read(s string) (string, error) {
	ascii := true
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			ascii = false
			break
		}
	}
	if ascii {
		return s, nil
	}
	if utf8.ValidString(s) {
		switch {
		case l.lossy && strings.ContainsRune(s, utf8.RuneError):
			return s, fmt.Errorf("%.40q has bytes that mean nothing in the file's encoding: --encoding gives another", s)
		case l.others > 0:
			return s, errors.New("is UTF-8, and text before it is not: --encoding utf-8 or --encoding windows-1252 decides")
		}
		l.utf8 = true
		return s, nil
	}
	text, plausible := western(s)
	switch {
	case l.known || l.utf8:
		return s, fmt.Errorf("%.40q is not UTF-8, and other text is: --encoding gives the encoding of the file", s)
	case !plausible:
		return s, fmt.Errorf("%.40q is neither UTF-8 nor Windows-1252: --encoding gives the encoding of the file, such as windows-1250, windows-1251 or shift_jis", s)
	}
	if l.others++; l.sample == "" {
		l.sample = text
	}
	return text, nil
}

func (l *letters) note() []string {
	if l.others == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the file is not UTF-8: it is read as Windows-1252, so that a text in it is %.60q; if that looks wrong, import it again with --encoding", l.sample)}
}
