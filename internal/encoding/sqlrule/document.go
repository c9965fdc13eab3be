package sqlrule

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

const (
	// maxNesting limits a document in text. The server's own limit depends on the size of its stack.
	maxNesting = 1000
	// maxDocumentDigits limits the digits of a number in a jsonb, with those that its exponent stands for. A numeric has
	// that many after the point.
	maxDocumentDigits = 16383
)

// documentToken matches a string, a number or a bracket of valid JSON.
var documentToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\d[\d.eE+-]*|[\[\]{}]`)

func checkJSON(_ *columnType, v []byte) error {
	text, _, err := msgp.ReadString(v)
	if err == nil {
		return checkDocumentText(text, false)
	}
	return checkDocument(v, false)
}

func checkJSONB(_ *columnType, v []byte) error { return checkDocument(v, true) }

// checkDocument checks a value that the sink writes as JSON. parsed is set for a jsonb, which holds no NUL.
func checkDocument(v []byte, parsed bool) error {
	if text, ok := sqltype.DocumentText(v); ok {
		return checkDocumentText(text, parsed)
	}
	for item := range itemsOf(v) {
		if msgp.KindOf(item) != msgp.String {
			continue
		}
		text, _ := stringOrBytes(item)
		if err := checkCharacters(text); err != nil && (parsed || !utf8.Valid(text)) {
			return err
		}
	}
	return nil
}

// itemsOf yields a value and all keys and values in it, each followed by the rest of the encoding.
func itemsOf(v []byte) func(yield func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for err := error(nil); len(v) > 0 && err == nil && yield(v); {
			switch msgp.KindOf(v) {
			case msgp.Map:
				_, v, err = msgp.ReadMapHeader(v)
			case msgp.Array:
				_, v, err = msgp.ReadArrayHeader(v)
			default:
				v, err = msgp.Skip(v)
			}
		}
	}
}

func checkDocumentText(text []byte, parsed bool) error {
	if err := checkCharacters(text); err != nil {
		return err
	}
	if !json.Valid(text) {
		return errors.New("it is not JSON")
	}
	for depth := 0; parsed || len(text) > maxNesting; {
		at := documentToken.FindIndex(text)
		if at == nil {
			break
		}
		var err error
		switch token := text[at[0]:at[1]]; {
		case token[0] == '[', token[0] == '{':
			if depth++; depth > maxNesting {
				err = fmt.Errorf("it is nested more than %d deep", maxNesting)
			}
		case token[0] == ']', token[0] == '}':
			depth--
		case parsed && token[0] == '"':
			err = checkEscapes(string(token))
		case parsed:
			err = checkDocumentNumber(string(token))
		}
		if text = text[at[1]:]; err != nil {
			return err
		}
	}
	return nil
}

// checkEscapes refuses \u0000 and half a surrogate pair in a valid string of JSON.
func checkEscapes(token string) error {
	var high rune
	for i := 0; i < len(token); i++ {
		r := rune('_')
		if token[i] == '\\' {
			if i++; token[i] == 'u' {
				code, _ := strconv.ParseUint(token[i+1:i+5], 16, 16) // it is valid
				r, i = rune(code), i+4
			}
		}
		switch {
		case r == 0:
			return errNUL
		case high != 0 && utf16.DecodeRune(high, r) == utf8.RuneError:
			return errors.New("it has half of a surrogate pair")
		case high == 0 && utf16.IsSurrogate(r):
			high = r
		default:
			high = 0
		}
	}
	return nil
}

func checkDocumentNumber(token string) error {
	digits, exponent, _ := strings.Cut(strings.ToLower(token), "e")
	n, _ := strconv.ParseInt(exponent, 10, 32) // it is 0 without one, and the extreme if it is too large
	if int64(len(digits))+max(n, -n) > maxDocumentDigits {
		return errRange
	}
	return nil
}

// documentType is jsonb_typeof. The sink writes bytes, times and infinities as objects.
func documentType(v []byte) (string, error) {
	text, isText := sqltype.DocumentText(v)
	if !isText {
		var err error
		if text, err = msgp.AppendJSON(nil, v); err != nil {
			return "", err
		}
	}
	first, _ := utf8.DecodeRuneInString(strings.TrimSpace(string(text)))
	if name, ok := map[rune]string{'{': "object", '[': "array", '"': "string", 't': "boolean", 'f': "boolean", 'n': "null"}[first]; ok {
		return name, nil
	}
	return "number", nil
}
