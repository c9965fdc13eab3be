package declared

import (
	"math"
	"math/big"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// wholeFloats is the magnitude from which on a whole float may be a rounded one.
	wholeFloats = 1 << 53
	// excerptRunes is how much of a value an error quotes.
	excerptRunes = 48
)

// forms say how a value of a type is written.
var forms = map[predicate.Type]string{
	predicate.Bool: "true or false", predicate.Int: "a whole number", predicate.Float: "a number", predicate.Number: "a number",
	predicate.String: "text in quotes", predicate.Bytes: `text, or {"$bytes":"base64"}`,
	predicate.Time: `a time with its zone, such as "2026-12-24T09:00:00Z"`, predicate.List: "an array", predicate.Map: "an object",
}

// kinds are those of the values of each type; floats may be integers too.
var kinds = [...]msgp.Kind{
	predicate.Bool: msgp.Bool, predicate.Int: msgp.Int, predicate.Float: msgp.Float, predicate.Number: msgp.Float,
	predicate.String: msgp.String, predicate.Bytes: msgp.Bytes, predicate.Time: msgp.Ext, predicate.List: msgp.Array, predicate.Map: msgp.Map,
}

// admits reports whether a field of a type may hold a value as it is. Any may be nil. Decimals are
// left to the definition, which Apply also converts them by.
func admits(t predicate.Type, v []byte) bool {
	k := msgp.KindOf(v)
	return t == predicate.Any || t == predicate.Decimal || k == msgp.Nil || k == kinds[t] || k == msgp.Int && kinds[t] == msgp.Float
}

// convert returns the value of the field's type that says the same as v.
func convert(def *space.Definition, f space.Field, v []byte) ([]byte, error) {
	if admits(f.Type, v) {
		return v, nil
	}
	if out := exactly(f.Type, v); out != nil {
		return out, nil
	}
	hint := "write " + forms[f.Type] + ", or alter the field's type"
	if f.Type == predicate.String && msgp.KindOf(v) == msgp.Bytes {
		hint += "; in Go, give a UUID the tag option text"
	}
	return nil, refuseValue(def, hint, "field %s is declared as %s and cannot hold %s", f.Path, f.Type, excerpt(v))
}

// exactly is convert for a value of another type; nil if anything would be lost or guessed.
func exactly(t predicate.Type, v []byte) []byte {
	switch k := msgp.KindOf(v); {
	case k == msgp.String:
		return parse(t, string(keyText(v)))
	case t == predicate.Int && k == msgp.Float:
		if f, _, _ := msgp.ReadFloat(v); f == math.Trunc(f) && math.Abs(f) < wholeFloats {
			return msgp.AppendInt(nil, int64(f))
		}
	case t == predicate.String && (k == msgp.Int || k == msgp.Bytes) && utf8.Valid(keyText(v)):
		return msgp.AppendString(nil, keyText(v))
	}
	return nil
}

// parse reads text as a value of a type, or returns nil.
func parse(t predicate.Type, text string) []byte {
	switch t {
	case predicate.Bytes:
		return msgp.AppendBytes(nil, []byte(text))
	case predicate.Bool:
		if text == "true" || text == "false" {
			return msgp.AppendBool(nil, text == "true")
		}
	case predicate.Time:
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil && !belowNanoseconds(text) {
			return msgp.AppendTime(nil, at)
		}
	case predicate.Int, predicate.Float, predicate.Number:
		v := number(text)
		if v == nil || admits(t, v) {
			return v
		}
		return exactly(t, v)
	}
	return nil
}

// number reads text as JSON does, or returns nil; also if digits would be rounded away.
func number(text string) []byte {
	if !plainNumber(text) {
		return nil
	}
	v, err := msgp.FromJSON(nil, []byte(text))
	if err != nil {
		return nil
	}
	if msgp.KindOf(v) == msgp.Float {
		f, _, _ := msgp.ReadFloat(v)
		given, _ := new(big.Rat).SetString(text)
		kept, ok := new(big.Rat).SetString(strconv.FormatFloat(f, 'g', -1, 64))
		if !ok || given.Cmp(kept) != 0 {
			return nil
		}
	}
	return v
}

// excerpt returns the beginning of a value, as JSON.
func excerpt(v []byte) string {
	text, err := msgp.AppendJSON(nil, v)
	if err != nil {
		return "a malformed value"
	}
	if r := []rune(string(text)); len(r) > excerptRunes {
		return string(r[:excerptRunes]) + "…"
	}
	return string(text)
}

// Exactly converts a value of another kind as a write to a field of the type does. It returns nil if
// anything would be lost or guessed.
func Exactly(t predicate.Type, v []byte) []byte { return exactly(t, v) }

// Excerpt returns the beginning of a value as JSON, for an error message.
func Excerpt(v []byte) string { return excerpt(v) }
