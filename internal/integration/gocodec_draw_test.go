package integration_test

import (
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
	stduuid "uuid"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"
	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"
)

// checkSeeded is rapid.Check with a fixed seed, unless -rapid.seed gives another.
func checkSeeded(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	if flag.Lookup("rapid.seed").Value.String() == "0" {
		if err := flag.Set("rapid.seed", "1"); err != nil {
			t.Fatal(err)
		}
	}
	rapid.Check(t, property)
}

// Named types for drawn structs, which cannot have methods or unexported fields themselves.
type (
	label string
	octet uint8
	day   time.Time

	hiddenCents  struct{ cents int64 }
	jsonCents    struct{ cents int64 }
	textCents    struct{ cents int64 }
	packedCents  struct{ cents int64 }
	encodedCents struct{ cents int64 }

	withHelpers struct {
		sync.Mutex
		N     int
		cache map[int]int //nolint:unused // the codec must skip it
	}
	inlined struct {
		A int `grid:"a,omitempty"`
	}
	embedding struct {
		inlined
		B string `msgpack:"b,alias:c"`
	}
	shadowing struct {
		A string `grid:"a"`
		inlined
	}
	positional struct {
		_msgpack struct{} `msgpack:",as_array"` //nolint:unused // only its tag is read
		X, Y     int
	}
)

func (c jsonCents) MarshalJSON() ([]byte, error)  { return json.Marshal(c.cents) }
func (c *jsonCents) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &c.cents) }

func (c *textCents) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%d cents", c.cents), nil }
func (c *textCents) UnmarshalText(b []byte) error {
	_, err := fmt.Sscanf(string(b), "%d cents", &c.cents)
	return err
}

func (c packedCents) MarshalMsgpack() ([]byte, error)  { return msgpack.Marshal(c.cents) }
func (c *packedCents) UnmarshalMsgpack(b []byte) error { return msgpack.Unmarshal(b, &c.cents) }

func (c encodedCents) EncodeMsgpack(e *msgpack.Encoder) error { return e.Encode([1]int64{c.cents}) }
func (c *encodedCents) DecodeMsgpack(d *msgpack.Decoder) error {
	var list [1]int64
	err := d.Decode(&list)
	c.cents = list[0]
	return err
}

// releasedLeaves are types that the msgpack library stores without loss; allLeaves adds those that it does not.
var (
	releasedLeaves = []any{
		false, 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), 0.0,
		"", label(""), []byte(nil), []octet(nil), [3]byte{}, []string(nil), time.Time{}, time.Duration(0), slog.LevelInfo,
		decimal.Decimal{}, uuid.UUID{}, sql.NullString{}, sql.NullTime{}, sql.Null[int16]{}, embedding{}, shadowing{}, positional{}, &withHelpers{},
		&big.Int{}, &netip.Addr{}, &textCents{}, &packedCents{}, &encodedCents{},
	}
	allLeaves = append([]any{
		float32(0), day{}, hiddenCents{}, jsonCents{}, textCents{}, packedCents{}, encodedCents{}, big.Int{}, netip.Addr{},
		uuid.NullUUID{}, decimal.NullDecimal{}, map[uuid.UUID]int(nil), stduuid.UUID{},
	}, releasedLeaves...)
)

// drawType draws a type that is made of the leaves. Each field gets one of the options.
func drawType(t *rapid.T, leaves []any, options []string, depth int) reflect.Type {
	shape := 0
	if depth > 0 {
		shape = rapid.IntRange(0, 7).Draw(t, "shape")
	}
	part := func() reflect.Type { return drawType(t, leaves, options, depth-1) }
	switch shape {
	case 0:
		return reflect.TypeOf(leaves[drawIndex(t, len(leaves))])
	case 1:
		return reflect.PointerTo(part())
	case 2:
		return reflect.SliceOf(part())
	case 3:
		return reflect.ArrayOf(2, part())
	case 4:
		return reflect.MapOf(reflect.TypeOf(rapid.SampledFrom([]any{"", 0, label("")}).Draw(t, "key")), part())
	}
	var fields []reflect.StructField
	names := rapid.SampledFrom([]string{"", "a", "b", "ab", "größe", "a.b", strings.Repeat("n", 40)})
	for i, name := range rapid.SliceOfNDistinct(names, 1, 4, rapid.ID).Draw(t, "names") {
		tag := name + options[drawIndex(t, len(options))]
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: part(), Tag: reflect.StructTag(fmt.Sprintf("grid:%q", tag))})
	}
	return reflect.StructOf(fields)
}

// drawIndex draws below n evenly; rapid prefers small numbers.
func drawIndex(t *rapid.T, n int) int {
	const spread = 0x9e3779b97f4a7c15
	return int(rapid.Uint64().Draw(t, "index") * spread >> 32 % uint64(n))
}

// drawLeaf returns a value of a type that is not filled field by field, or nil.
func drawLeaf(t *rapid.T, of any) any {
	n := rapid.Int64().Draw(t, "n")
	instant := time.Unix(n%(1<<38), n&1)
	switch of.(type) {
	case time.Time:
		return instant
	case day:
		return day(instant)
	case slog.Level:
		return slog.Level(n % 16)
	case decimal.Decimal:
		return decimal.New(n, rapid.Int32Range(-6, 2).Draw(t, "exponent"))
	case big.Int:
		return *new(big.Int).Lsh(big.NewInt(n), rapid.SampledFrom([]uint{0, 70}).Draw(t, "shift"))
	case netip.Addr:
		return netip.AddrFrom4([4]byte{byte(n), byte(n >> 8), 0, 1})
	case hiddenCents:
		return hiddenCents{n}
	case jsonCents:
		return jsonCents{n}
	case textCents:
		return textCents{n}
	case packedCents:
		return packedCents{n}
	case encodedCents:
		return encodedCents{n}
	case embedding:
		return embedding{inlined{int(n)}, "b"}
	case shadowing:
		return shadowing{"a", inlined{int(n)}}
	}
	return nil
}

// drawValue fills v, also with what cannot be stored.
func drawValue(t *rapid.T, v reflect.Value) {
	if rapid.IntRange(0, 7).Draw(t, "zero") == 7 {
		return
	}
	if leaf := drawLeaf(t, v.Interface()); leaf != nil {
		v.Set(reflect.ValueOf(leaf))
		return
	}
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(rapid.Int64().Draw(t, "int"))
	case v.CanUint():
		v.SetUint(rapid.Uint64().Draw(t, "uint"))
	case v.CanFloat():
		v.SetFloat(rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{12, 0.1, math.NaN(), math.Inf(-1), 1e300})).Draw(t, "float"))
	case v.Kind() == reflect.String:
		v.SetString(rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"12", "$bytes", "\xff", strings.Repeat("x", 300)})).Draw(t, "text"))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		drawValue(t, v.Elem())
	case v.Kind() == reflect.Struct:
		drawStruct(t, v)
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range rapid.IntRange(0, 2).Draw(t, "pairs") {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			drawValue(t, key)
			drawValue(t, value)
			v.SetMapIndex(key, value)
		}
	default:
		if v.Kind() == reflect.Slice {
			n := rapid.IntRange(0, 2).Draw(t, "length")
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			drawValue(t, v.Index(i))
		}
	}
}

func drawStruct(t *rapid.T, v reflect.Value) {
	for f, x := range v.Fields() {
		switch {
		case f.Name == "Valid":
			x.SetBool(true)
		case f.IsExported():
			drawValue(t, x)
		}
	}
}

// same reports whether two values of one type mean the same. A pointer to what is stored as nil comes back
// as nil, and so does an empty slice or map under omitempty.
func same(a, b reflect.Value) bool {
	if a.CanInterface() {
		switch x := a.Interface().(type) {
		case time.Time:
			return x.Equal(b.Interface().(time.Time))
		case day:
			return time.Time(x).Equal(time.Time(b.Interface().(day)))
		case decimal.Decimal:
			return x.Equal(b.Interface().(decimal.Decimal))
		case big.Int:
			return x.Cmp(new(b.Interface().(big.Int))) == 0
		case netip.Addr:
			return x == b.Interface().(netip.Addr)
		}
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		if a.IsNil() || b.IsNil() {
			return nullish(a) && nullish(b)
		}
		return same(a.Elem(), b.Elem())
	case reflect.Struct:
		for i := range a.NumField() {
			if !same(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Array, reflect.Map:
		return a.Len() == b.Len() && sameElements(a, b)
	default:
		return a.Equal(b)
	}
}

func sameElements(a, b reflect.Value) bool {
	for at, x := range a.Seq2() {
		var y reflect.Value
		if a.Kind() == reflect.Map {
			y = b.MapIndex(at)
		} else {
			y = b.Index(int(at.Int()))
		}
		if !y.IsValid() || !same(x, y) {
			return false
		}
	}
	return true
}

// nullish reports whether a pointer is nil, or points to a value that some form stores as nil.
func nullish(v reflect.Value) bool {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if !v.IsValid() {
		return true
	}
	if v.Kind() == reflect.Struct {
		_, optional := v.Type().FieldByName("Valid")
		return v.IsZero() && (optional || v.Type() == reflect.TypeFor[netip.Addr]())
	}
	return (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil()
}
