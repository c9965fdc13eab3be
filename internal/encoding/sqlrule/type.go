package sqlrule

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// The years of dates and timestamps that PostgreSQL has in full.
const firstYearBC, lastYear, lastTimestampYear = 4713, 5874897, 294276

var (
	errNUL     = errors.New("it has a NUL character")
	errUTF8    = errors.New("it is not UTF-8")
	errText    = errors.New("it is not text")
	errNumber  = errors.New("it is not a number such as 12, -3.50 or 1e6")
	errRange   = errors.New("a number is out of range")
	errTime    = errors.New("it is not a time of the years 1 to 9999 with its zone, such as 2026-03-05T09:00:00Z")
	errAddress = errors.New("it is not an IP address such as 192.0.2.1, 192.0.2.0/24 or 2001:db8::1")

	// These are the spellings that the sink passes on.
	numberPattern      = regexp.MustCompile(`^(-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,3})?|NaN|-?Infinity)$`)
	printedTimePattern = regexp.MustCompile(`^(\d{4,6})(-\d\d-\d\d) (?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,6})?(\+00)?( BC)?$`)
	localTimePattern   = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[ T]([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d{1,6})?)?$`)
)

// columnType is the parsed text of a Value rule: a name, numbers in parentheses, and [] for an array.
type columnType struct {
	scalarType
	name        string
	size, scale int          // a length, a precision or the digits of a time
	enum        sqltype.Type // with the labels
	array       bool
}

type scalarType struct {
	checkScalar func(t *columnType, v []byte) error
	inKeys      bool
}

var scalarTypes = map[string]scalarType{
	"bool": {checkBool, true}, "int2": {checkInteger, true}, "int4": {checkInteger, true}, "int8": {checkInteger, true},
	"whole": {checkInteger, false}, "numeric": {checkNumeric, false}, "float4": {checkFloat, false}, "float8": {checkFloat, false},
	"text": {checkText, true}, "char": {checkText, true}, "bytea": {checkBytes, false}, "uuid": {checkUUID, true}, "enum": {checkLabel, false},
	"date": {checkDate, true}, "timestamp": {checkTimestamp, true}, "timestamptz": {checkTimestamp, true}, "time": {checkTimeOfDay, false},
	"json": {checkJSON, false}, "jsonb": {checkJSONB, false}, "inet": {checkAddress, false},
}

func parseType(text string) (*columnType, error) {
	scalar, array := strings.CutSuffix(text, "[]")
	name, parameters, _ := strings.Cut(strings.TrimSuffix(scalar, ")"), "(")
	t := &columnType{scalarType: scalarTypes[name], name: name, array: array}
	var err error
	switch size, scale, scaled := strings.Cut(parameters, ","); {
	case t.checkScalar == nil:
		err = errors.ErrUnsupported
	case name == "enum":
		t.enum = sqltype.Type(scalar)
	case size != "":
		if t.size, err = strconv.Atoi(size); scaled && err == nil {
			t.scale, err = strconv.Atoi(scale)
		}
	}
	if err != nil || t.scale < 0 || t.scale > t.size {
		return nil, fmt.Errorf("there is no type %.40q", text)
	}
	return t, nil
}

// check says why the column cannot hold a value.
func (t *columnType) check(v []byte) error {
	switch {
	case msgp.KindOf(v) == msgp.Nil:
		return nil
	case t.array:
		return t.checkArray(v)
	}
	return t.checkScalar(t, v)
}

func stringOrBytes(v []byte) ([]byte, bool) {
	switch msgp.KindOf(v) { // a failed read would format an error
	case msgp.String:
		raw, _, err := msgp.ReadString(v)
		return raw, err == nil
	case msgp.Bytes:
		raw, _, err := msgp.ReadBytes(v)
		return raw, err == nil
	default:
		return nil, false
	}
}

func checkBool(_ *columnType, v []byte) error {
	_, err := boolOf(v)
	return err
}

func boolOf(v []byte) (bool, error) {
	if msgp.KindOf(v) == msgp.Bool {
		b, _, err := msgp.ReadBool(v)
		return b, err
	}
	text, ok := stringOrBytes(v)
	if !ok && msgp.KindOf(v) == msgp.Int {
		text = []byte(numberText(v))
	}
	switch strings.ToLower(string(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("it is not a boolean such as true, f or 1")
}

// numberText returns the text that the sink sends for a number, or "".
func numberText(v []byte) string {
	text, isText := stringOrBytes(v)
	if numberPattern.Match(text) {
		return string(text)
	}
	if f, _, err := msgp.ReadFloat(v); err == nil && msgp.KindOf(v) == msgp.Float {
		return strings.NewReplacer("+Inf", "Infinity", "Inf", "Infinity").Replace(strconv.FormatFloat(f, 'g', -1, 64))
	}
	binary := msgp.KindOf(v) == msgp.Bytes && len(text) > 0 && (text[0] == 0 || text[0] == 0xff) // as Go programs store a decimal
	if n, err := decimal.FromValue(v); err == nil && (!isText || binary) {
		return n.String()
	}
	return ""
}

func numericOf(v []byte) (decimal.Number, error) {
	if msgp.KindOf(v) == msgp.Int {
		return decimal.FromValue(v)
	}
	text := numberText(v)
	if text == "" {
		return decimal.Number{}, errNumber
	}
	return decimal.Parse([]byte(text))
}

func integerOf(v []byte) (int64, error) {
	if msgp.KindOf(v) == msgp.Int {
		if n, _, err := msgp.ReadInt(v); err == nil {
			return n, nil
		}
	}
	number, err := numericOf(v)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(number.Trim().String(), 10, 64)
	if err != nil {
		return 0, errors.New("it is not a whole number of 64 bits")
	}
	return n, nil
}

// checkInteger also checks a numeric without a fraction whose digits fit an integer.
func checkInteger(t *columnType, v []byte) error {
	n, err := integerOf(v)
	switch {
	case t.name == "whole" && string(v) == sqltype.NaN:
		return nil
	case t.name == "whole" && err == nil:
		return checkNumeric(t, v)
	case t.name == "int2" && n != int64(int16(n)), t.name == "int4" && n != int64(int32(n)):
		return errRange
	}
	return err
}

// checkNumeric rounds first, as the server does.
func checkNumeric(t *columnType, v []byte) error {
	n, err := numericOf(v)
	if err != nil || t.size == 0 || n.String() == "NaN" {
		return err
	}
	if n, err = n.Round(t.scale); err != nil {
		return err
	}
	if whole, _, _ := strings.Cut(strings.TrimLeft(n.String(), "-0"), "."); !n.Finite() || len(whole) > t.size-t.scale {
		return fmt.Errorf("a number has at most %d digits before the point", t.size-t.scale)
	}
	return nil
}

func checkFloat(t *columnType, v []byte) error {
	bits := 64
	if t.name == "float4" {
		bits = 32
	}
	_, err := floatOf(v, bits)
	return err
}

// floatOf rounds as the server does when it reads the digits. It fails if a number becomes infinite or zero by that.
func floatOf(v []byte, bits int) (float64, error) {
	if f, _, err := msgp.ReadFloat(v); err == nil && msgp.KindOf(v) == msgp.Float && bits == 64 {
		return f, nil
	}
	text := numberText(v)
	if text == "" {
		return 0, errNumber
	}
	f, err := strconv.ParseFloat(text, bits)
	if digits, _, _ := strings.Cut(strings.ToLower(text), "e"); err != nil || f == 0 && strings.Trim(digits, "-0.") != "" {
		return math.NaN(), errRange
	}
	return f, nil
}

func textOf(v []byte) ([]byte, error) {
	if msgp.KindOf(v) == msgp.Int {
		return []byte(numberText(v)), nil
	}
	text, _, err := msgp.ReadString(v)
	if err != nil {
		return nil, errText
	}
	return text, nil
}

func checkCharacters(text []byte) error {
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return errNUL
	case !utf8.Valid(text):
		return errUTF8
	}
	return nil
}

func checkText(t *columnType, v []byte) error {
	text, err := textOf(v)
	if err != nil {
		return err
	}
	if t.name == "char" {
		text = bytes.TrimRight(text, " ")
	}
	if t.size > 0 && len(text) > t.size && utf8.RuneCount(text) > t.size {
		return fmt.Errorf("it has more than %d characters", t.size)
	}
	return checkCharacters(text)
}

func checkBytes(_ *columnType, v []byte) error {
	if _, ok := stringOrBytes(v); !ok {
		return errors.New("it is neither bytes nor text")
	}
	return nil
}

func checkUUID(_ *columnType, v []byte) error {
	if raw, _, err := msgp.ReadBytes(v); err == nil && len(raw) != sqltype.UUIDBytes {
		return errText
	}
	_, err := sqltype.Type("uuid").Stored(v)
	return err
}

func checkLabel(t *columnType, v []byte) error {
	if t.enum.Rank(v) < 0 {
		return sqltype.ErrNoLabel
	}
	return nil
}

func checkDate(_ *columnType, v []byte) error {
	stored, err := sqltype.Type("date").Stored(v)
	if err != nil || msgp.KindOf(v) == msgp.Ext {
		return err
	}
	if stored != nil { // the space does not declare the type, which would have converted it
		return errors.New("write a date as 2026-03-05")
	}
	text, _ := stringOrBytes(v)
	digits, _, _ := strings.Cut(string(text), "-")
	if year, _ := strconv.Atoi(digits); year > lastYear || year > firstYearBC && bytes.HasSuffix(text, []byte("BC")) { // an infinity has none
		return errors.New("its year is out of range")
	}
	return nil
}

func checkTimestamp(t *columnType, v []byte) error {
	if msgp.KindOf(v) == msgp.Ext {
		return nil
	}
	text, _, err := msgp.ReadString(v)
	if err == nil && strings.TrimPrefix(string(text), "-") == "infinity" {
		return nil
	}
	if printed := printedTimePattern.FindSubmatch(text); len(printed) > 4 && (len(printed[3]) > 0) == (t.name == "timestamptz") {
		return checkPrintedDay(printed[1], printed[2], printed[4])
	}
	at, ok := sqltype.ParseZonedTime(text)
	if local := localTimePattern.FindSubmatch(text); local != nil && t.name == "timestamp" {
		at, err = time.Parse(time.DateOnly, string(local[1]))
		ok = err == nil
	}
	if !ok || at.Year() < 1 || at.UTC().Year() < 1 || at.UTC().Year() > sqltype.Infinity.Year() {
		return errTime
	}
	return nil
}

// checkPrintedDay checks the day of a timestamp as the server prints it, which is how a row has one that a time value cannot hold.
func checkPrintedDay(year, monthAndDay, era []byte) error {
	if n, _ := strconv.Atoi(string(year)); n > lastTimestampYear || checkDate(nil, msgp.AppendString(nil, string(slices.Concat(year, monthAndDay, era)))) != nil {
		return errTime
	}
	return nil
}

func checkTimeOfDay(_ *columnType, v []byte) error {
	stored, err := sqltype.Type("timeofday").Stored(v)
	if text, _ := stringOrBytes(v); stored != nil && (msgp.KindOf(v) != msgp.String || len(bytes.Trim(text, "0123456789:.")) > 0) {
		return errors.New("write a time of day as 09:00:00") // the space does not declare the type, which would have converted it
	}
	return err
}

// checkAddress takes for IPv4 what the server takes: leading zeros, and fewer than four octets if they cover the prefix.
func checkAddress(_ *columnType, v []byte) error {
	text, _, _ := msgp.ReadString(v) // anything else is as the empty text
	address, prefix, hasPrefix := strings.Cut(string(text), "/")
	bits, err := strconv.ParseUint(prefix, 10, 8)
	if hasPrefix && err != nil {
		return errAddress
	}
	if strings.Contains(address, ":") {
		if parsed, err := netip.ParseAddr(address); err != nil || parsed.Zone() != "" || bits > 128 || len(prefix) > 1 && prefix[0] == '0' {
			return errAddress
		}
		return nil
	}
	octets := strings.Split(strings.TrimSuffix(address, "."), ".")
	for _, octet := range octets {
		if _, err := strconv.ParseUint(octet, 10, 8); err != nil {
			return errAddress
		}
	}
	if len(octets) > 4 || bits > 32 || !hasPrefix && len(octets) < 4 || int(bits)/8 > len(octets) {
		return errAddress
	}
	return nil
}
