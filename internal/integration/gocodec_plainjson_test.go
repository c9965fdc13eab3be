package integration_test

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"
	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

type plainSample struct {
	At     time.Time                 `grid:"at,omitempty"`
	Day    time.Time                 `grid:"day,date,omitempty"`
	Price  *decimal.Decimal          `grid:"price,decimal,omitempty"`
	Binary []decimal.Decimal         `grid:"binary,omitempty"`
	Maybe  sql.Null[decimal.Decimal] `grid:"maybe,nullable"`
	Ratio  *big.Rat                  `grid:"ratio,omitempty"`
	ID     *uuid.UUID                `grid:"id,omitempty"`
	Raw    []byte                    `grid:"raw,omitempty"`
	Ints   []int64                   `grid:"ints,omitempty"`
	Floats []float32                 `grid:"floats,omitempty"`
	Names  map[int]string            `grid:"names,omitempty"`
	Inner  *plainSample              `grid:"inner,omitempty"`
}

// throughJavaScript returns JSON as JSON.parse and JSON.stringify would pass it on: every number becomes a float.
func throughJavaScript(text []byte) ([]byte, error) {
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// Each kind of value has the plain form that the manual gives, and is read from that and from its other forms.
func TestPlainJSON(t *testing.T) {
	for in, want := range map[string]string{
		`"at":"2027-03-01T10:00:00.250+01:00"`:                           `"at":"2027-03-01T09:00:00.25Z"`,
		`"at":{"$time":"2027-03-01T09:00:00Z"}`:                          `"at":"2027-03-01T09:00:00Z"`,
		`"day":"2027-03-01"`:                                             "",
		`"price":1234567890.1234567891`:                                  `"price":"1234567890.1234567891"`,
		`"binary":["0.1",123456789012345678901234567890]`:                `"binary":["0.1","123456789012345678901234567890"]`,
		`"id":"6ba7b810-9dad-11d1-80b4-00c04fd430c8"`:                    "",
		`"raw":"AP8="`:                                                   "",
		`"ints":[9007199254740991,9007199254740992,"-9007199254740993"]`: `"ints":[9007199254740991,"9007199254740992","-9007199254740993"]`,
		`"floats":[0.1,"-Infinity"]`:                                     "",
		`"names":{"7":"größe \"x\""}`:                                    "",
	} {
		if want == "" {
			want = in
		}
		var v plainSample
		if err := gocodec.UnmarshalPlainJSON([]byte("{"+in+"}"), &v, true); err != nil {
			t.Errorf("%s: %v", in, err)
		} else if got, err := gocodec.AppendPlainJSON(nil, v); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s is written as %s, %v; want %s", in, got, err, want)
		}
	}
}

// Bad input names its field. No form of a number gives a decimal an exponent that takes long to write.
func TestPlainJSONNamesTheField(t *testing.T) {
	for in, field := range map[string]string{
		`{"ints":[1,1.5]}`:                                    "ints.1",
		`{"at":"2027-03-01T10:00"}`:                           "at",
		`{"raw":"no base64"}`:                                 "raw",
		`{"inner":{"prise":1}}`:                               "inner",
		`{"inner":[]}`:                                        "inner",
		`{"price":1e999999999}`:                               "price",
		`{"price":"1E+001000"}`:                               "price",
		`{"maybe":"1e-999999999"}`:                            "maybe",
		`{"ratio":"0x1p9999999"}`:                             "ratio",
		`{"binary":[{"$bytes":"f////wIB"}]}`:                  "binary.0",
		`{"binary":["\u007f\u007f\u007f\u007f\u0002\u0001"]}`: "binary.0",
		`{"ints":`:                                            "",
	} {
		if err := gocodec.UnmarshalPlainJSON([]byte(in), new(plainSample), true); err == nil || err.Field != field {
			t.Errorf("%s: %v, want an error of field %q", in, err, field)
		}
	}
}

// For drawn types, a value that JavaScript has parsed and sent back is stored as it was.
func TestPlainJSONComesBack(t *testing.T) {
	checkSeeded(t, func(t *rapid.T) {
		for range 20 {
			tag := fmt.Sprintf("grid:%q", "v"+allOptions[drawIndex(t, len(allOptions))])
			entry := reflect.StructOf([]reflect.StructField{{Name: "V", Type: drawType(t, allLeaves, allOptions, 2), Tag: reflect.StructTag(tag)}})
			in := reflect.New(entry).Elem()
			drawValue(t, in)
			checkComesBack(t, in)
		}
	})
}

func checkComesBack(t *rapid.T, in reflect.Value) {
	text, err := gocodec.AppendPlainJSON(nil, in.Interface())
	if err != nil {
		mustName(t, err, "v")
		return
	}
	sent, err := throughJavaScript(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if bytes.Contains(text, []byte("\ufffd")) || bytes.Contains(text, []byte(`"$bytes":`)) {
		return // a string that is not UTF-8, or a map with a reserved name
	}
	out := reflect.New(in.Type())
	if err := gocodec.UnmarshalPlainJSON(sent, out.Interface(), true); err != nil || !same(in, out.Elem()) {
		t.Fatalf("%#v is sent as %s, and read as %#v, %v", in, sent, out.Elem(), err)
	}
}

// Whatever is read can be written, in a size that is bounded by that of the input.
func FuzzPlainJSON(f *testing.F) {
	f.Add([]byte(`{"at":"2027-03-01T09:00:00Z","price":1e999,"binary":["0.1"],"maybe":2,"raw":"AP8=","names":{"7":"x"},"inner":{"floats":[1]}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var v plainSample
		if gocodec.UnmarshalPlainJSON(text, &v, false) != nil {
			return
		}
		if out, err := gocodec.AppendPlainJSON(nil, v); err == nil && (!json.Valid(out) || len(out) > math.MaxInt16*len(text)) {
			t.Errorf("%s is written as %.200s", text, out)
		}
	})
}
