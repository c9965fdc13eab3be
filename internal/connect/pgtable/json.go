package pgtable

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// exactDigits is how many decimal digits a float64 always gives back.
const exactDigits = 15

// appendDocument appends the value of a jsonb document that lies inside an array of that many
// dimensions. A document without an exact and unambiguous value is kept as text.
func appendDocument(dst, text []byte, dimensions int) []byte {
	out, err := msgp.FromJSON(dst, text)
	if err == nil {
		value := out[len(dst):]
		_, raw := sqltype.DocumentText(value)
		ambiguous := raw || msgp.KindOf(value) == msgp.Nil || dimensions > 0 && msgp.KindOf(value) == msgp.Array
		if !ambiguous && msgp.CheckIn(value, 1+dimensions) == nil && numbersExact(text) && reservedExact(text, value) {
			return out
		}
	}
	return sqltype.AppendDocumentText(dst, text)
}

// numbersExact reports whether every fraction in a document survives the conversion to a float.
// The text of jsonb has no exponents.
func numbersExact(text []byte) bool {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c >= '0' && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789."))]
			i += len(number) - 1
			if len(number) <= exactDigits || !bytes.Contains(number, []byte(".")) {
				continue
			}
			f, _ := strconv.ParseFloat(string(number), 64)
			given, kept := parseExact(number), parseExact(strconv.AppendFloat(nil, f, 'g', -1, 64))
			if given == nil || kept == nil || given.Cmp(kept) != 0 {
				return false
			}
		}
	}
	return true
}

// reservedExact reports whether objects such as {"$time": …} would be written back unchanged.
func reservedExact(text, value []byte) bool {
	if !bytes.Contains(text, []byte(`{"$`)) {
		return true
	}
	var given, kept any
	back, err := msgp.AppendJSON(nil, value)
	return err == nil && json.Unmarshal(text, &given) == nil && json.Unmarshal(back, &kept) == nil && reflect.DeepEqual(given, kept)
}

func appendDocumentText(dst, value []byte) ([]byte, error) {
	if text, ok := sqltype.DocumentText(value); ok {
		return appendValidText(dst, text)
	}
	return msgp.AppendJSON(dst, value)
}
