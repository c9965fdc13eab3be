package pgtable

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// kind selects the conversion of a type.
type kind uint8

const (
	kindUnsupported kind = iota
	kindBool
	kindInteger
	kindNumeric
	kindReal
	kindDouble
	kindText
	kindPadded // char(n)
	kindBytea
	kindUUID
	kindDate
	kindTimestamp
	kindTimestamptz
	kindJSON
	kindJSONB
	kindArray
	kindOther // kept as its text form, which only the server validates
)

// maxIntegerDigits is the precision up to which every whole numeric fits an int64.
const maxIntegerDigits = 18

var builtinKinds = map[string]kind{
	"bool": kindBool, "int2": kindInteger, "int4": kindInteger, "int8": kindInteger, "oid": kindInteger,
	"numeric": kindNumeric, "float4": kindReal, "float8": kindDouble, "text": kindText, "varchar": kindText, "name": kindText,
	"bpchar": kindPadded, "bytea": kindBytea, "uuid": kindUUID, "date": kindDate, "timestamp": kindTimestamp,
	"timestamptz": kindTimestamptz, "json": kindJSON, "jsonb": kindJSONB,
}

func builtinKind(name string, modifier int32) kind {
	k, listed := builtinKinds[name]
	// A numeric's modifier is 4 more than its precision and its scale, in 16 bits each.
	switch precision, scale := (modifier-4)>>16, (modifier-4)&0xffff; {
	case k == kindNumeric && modifier >= 0 && scale == 0 && precision <= maxIntegerDigits:
		return kindInteger
	case k == kindPadded && modifier < 0:
		return kindText // without a length, nothing would restore trailing blanks
	case listed:
		return k
	case strings.HasPrefix(name, "reg"), strings.HasPrefix(name, "pg_") && name != "pg_lsn":
		return kindUnsupported // their text depends on the session, or cannot be read back
	}
	return kindOther
}

// Type is the type of a column. It is immutable.
type Type struct {
	// OID and Modifier are as in pg_attribute, and in a Relation message of pgoutput.
	OID      uint32
	Modifier int32
	// Name is the type as psql shows it, such as "character varying(20)".
	Name string
	// Cast is the SQL type to cast the text form to: the base type without a modifier. A cast to
	// varchar(20) would truncate, whereas the assignment to the column rejects.
	Cast string

	kind       kind
	form       verbatimForm
	sql        sqltype.Type
	mark       sqltype.Mark // empty if the collation decides
	decimal    decimal.Type // of a numeric
	length     int          // of varchar(n), or 0
	element    *Type        // of an array
	limit      space.Limit  // without a field
	domain     bool
	rule       string // see Rule
	indexBytes int    // see IndexBytes
	delimiter  byte   // between values of this type in an array
}

// Supported reports whether the type has a mapping.
func (t *Type) Supported() bool { return t.kind != kindUnsupported }

// IsExactNumber reports whether the type is an integer or a numeric.
func (t *Type) IsExactNumber() bool {
	return (t.kind == kindInteger || t.kind == kindNumeric) && t.Cast != "oid"
}

// decimalType returns the type that holds all values of a numeric. That is the one for any scale unless the
// modifier gives a precision and a scale that a space can declare.
func decimalType(modifier int32) decimal.Type {
	precision, scale := (modifier-4)>>16, (modifier-4)&0xffff
	if modifier < 0 || precision > decimal.MaxPrecision || scale > precision {
		return decimal.Type{}
	}
	return decimal.Type{Precision: uint8(precision), Scale: uint8(scale)}
}

// Field returns what a space should declare for a field of the type.
func (t *Type) Field(path string) space.Field {
	return space.Field{Path: path, Type: t.declared(), Precision: t.decimal.Precision, Scale: t.decimal.Scale, SQL: string(t.sql)}
}

// declared is Any where values have several kinds, as floats do because of NaN.
func (t *Type) declared() predicate.Type {
	switch t.kind {
	case kindNumeric:
		return predicate.Decimal
	case kindBool:
		return predicate.Bool
	case kindInteger:
		return predicate.Int
	case kindBytea:
		return predicate.Bytes
	case kindTimestamp, kindTimestamptz:
		return predicate.Time
	case kindText, kindPadded, kindUUID, kindOther:
		return predicate.String
	}
	return predicate.Any
}

// AppendValue appends the canonical MessagePack value for PostgreSQL's text form. A nil text is NULL.
func (t *Type) AppendValue(dst, text []byte) ([]byte, error) {
	if text == nil {
		return msgp.AppendNil(dst), nil
	}
	switch t.kind {
	case kindBool:
		return msgp.AppendBool(dst, string(text) == "t"), nil
	case kindInteger:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil { // a numeric may be NaN
			return msgp.AppendInt(dst, n), nil
		}
	case kindReal, kindDouble:
		if f, err := strconv.ParseFloat(string(text), 64); err == nil && !math.IsNaN(f) && string(text) != "-0" {
			return msgp.AppendFloat(dst, f), nil
		}
	case kindPadded:
		text = bytes.TrimRight(text, " ")
	case kindBytea:
		digits, ok := bytes.CutPrefix(text, []byte(`\x`))
		raw, err := hex.AppendDecode(nil, digits)
		if !ok || err != nil {
			return dst, errors.New("the bytea is not in hex format")
		}
		return msgp.AppendBytes(dst, raw), nil
	case kindTimestamp, kindTimestamptz:
		if at, ok := parseTimestamp(text); ok {
			return msgp.AppendTime(dst, at), nil
		}
	case kindJSONB:
		return appendDocument(dst, text, 0), nil
	case kindArray:
		if len(text) > 0 && text[0] == '{' {
			return t.appendList(dst, text)
		}
	}
	return msgp.AppendString(dst, text), nil
}

// AppendText appends PostgreSQL's text form of a canonical value that is not nil. It is the inverse
// of AppendValue, and also takes other kinds of value if nothing has to be guessed, such as "12" for
// an integer. The server checks ranges, lengths and the syntax of the remaining types. Errors do
// not repeat the value, because they are logged.
func (t *Type) AppendText(dst, value []byte) ([]byte, error) {
	switch t.kind {
	case kindBool:
		return appendBoolText(dst, value)
	case kindInteger:
		return appendIntegerText(dst, value)
	case kindNumeric, kindReal, kindDouble:
		return appendNumberText(dst, value)
	case kindBytea:
		raw, ok := stringOrBytes(value)
		if !ok {
			return dst, t.mismatch(value)
		}
		return hex.AppendEncode(append(dst, `\x`...), raw), nil
	case kindUUID:
		if raw, _, err := msgp.ReadBytes(value); err == nil && len(raw) == 16 {
			return fmt.Appendf(dst, "%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]), nil
		}
	case kindDate, kindTimestamp, kindTimestamptz:
		return t.appendTimeText(dst, value)
	case kindJSON:
		if msgp.KindOf(value) != msgp.String {
			return appendDocumentText(dst, value)
		}
	case kindJSONB:
		return appendDocumentText(dst, value)
	case kindArray:
		if msgp.KindOf(value) == msgp.Array {
			return t.appendArrayText(dst, value)
		}
	case kindText, kindPadded, kindOther:
		if msgp.KindOf(value) == msgp.Int && (t.kind != kindOther || t.rule == "text") { // as a citext is
			return appendNumberText(dst, value)
		}
	}
	text, _, err := msgp.ReadString(value)
	if err != nil {
		return dst, t.mismatch(value)
	}
	// The server would cut off excess blanks silently.
	if t.length > 0 && len(text) > t.length && utf8.RuneCount(text) > t.length {
		return dst, fmt.Errorf("the text is longer than %d characters", t.length)
	}
	return appendValidText(dst, text)
}

func (t *Type) mismatch(value []byte) error {
	return fmt.Errorf("a value of kind %s does not fit the type %s", msgp.KindOf(value), t.Name)
}

func appendValidText(dst, text []byte) ([]byte, error) {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return dst, errors.New("the text contains a NUL or is not UTF-8, which PostgreSQL cannot store")
	}
	return append(dst, text...), nil
}

func stringOrBytes(value []byte) ([]byte, bool) {
	switch msgp.KindOf(value) { // a failed read would format an error
	case msgp.String:
		raw, _, err := msgp.ReadString(value)
		return raw, err == nil
	case msgp.Bytes:
		raw, _, err := msgp.ReadBytes(value)
		return raw, err == nil
	default:
		return nil, false
	}
}

func appendBoolText(dst, value []byte) ([]byte, error) {
	text, _ := stringOrBytes(value)
	if text == nil {
		text, _ = msgp.AppendJSON(nil, value)
	}
	switch strings.ToLower(string(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return append(dst, 't'), nil
	case "false", "f", "no", "n", "off", "0":
		return append(dst, 'f'), nil
	}
	return dst, errors.New("the value is not a boolean such as true, f or 1")
}

// IsUUID reports whether the type is uuid, or a domain over it.
func (t *Type) IsUUID() bool { return t.kind == kindUUID }
