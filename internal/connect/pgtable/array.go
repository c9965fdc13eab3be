package pgtable

import (
	"bytes"
	"errors"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// maxDimensions is PostgreSQL's limit for an array.
const maxDimensions = 6

var errArraySyntax = errors.New("the array is malformed")

// appendList appends the list for an array literal such as {{1,2},{NULL,"4"}}.
func (t *Type) appendList(dst, text []byte) ([]byte, error) {
	out, rest, err := t.element.appendDimension(dst, text, 1)
	if err == nil && len(rest) > 0 {
		return dst, errArraySyntax
	}
	return out, err
}

// appendDimension converts the elements of type t between the brace that text begins with and its partner.
func (t *Type) appendDimension(dst, text []byte, depth int) (out, rest []byte, err error) {
	var items []byte
	count := 0
	for rest = text[1:]; len(rest) > 0 && rest[0] != '}'; count++ {
		if rest[0] == '{' && depth < maxDimensions {
			items, rest, err = t.appendDimension(items, rest, depth+1)
		} else {
			var element []byte
			switch element, rest = sqltype.CutElement(rest, t.delimiter); {
			case element != nil && t.kind == kindJSONB:
				items = appendDocument(items, element, depth)
			case element != nil && t.kind == kindArray: // a domain over an array: a list would read as a dimension
				items = msgp.AppendString(items, element)
			default:
				items, err = t.AppendValue(items, element)
			}
		}
		if err != nil {
			return dst, nil, err
		}
		rest = bytes.TrimPrefix(rest, []byte{t.delimiter})
	}
	if len(rest) == 0 {
		return dst, nil, errArraySyntax
	}
	return append(msgp.AppendArrayHeader(dst, count), items...), rest[1:], nil
}

// appendArrayText appends the array literal for a list. The server checks that it is rectangular.
func (t *Type) appendArrayText(dst, list []byte) ([]byte, error) {
	count, rest, err := msgp.ReadArrayHeader(list)
	if err != nil {
		return dst, err
	}
	out := append(dst, '{') //nolint:gocritic // dst is returned unchanged on failure
	var text []byte
	for i := range count {
		item := rest
		if rest, err = msgp.Skip(rest); err != nil {
			return dst, err
		}
		item = item[:len(item)-len(rest)]
		if i > 0 {
			out = append(out, t.element.delimiter)
		}
		switch msgp.KindOf(item) {
		case msgp.Nil:
			out = append(out, "NULL"...)
		case msgp.Array:
			out, err = t.appendArrayText(out, item)
		default:
			text, err = t.element.AppendText(text[:0], item)
			out = appendQuotedElement(out, text)
		}
		if err != nil {
			return dst, err
		}
	}
	return append(out, '}'), nil
}

func appendQuotedElement(dst, text []byte) []byte {
	dst = append(dst, '"')
	for _, c := range text {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}
