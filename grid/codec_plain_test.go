package grid

import (
	"bytes"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"
)

type (
	label string
	octet uint8
)

var plainLeaves = []any{
	false, 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0),
	float32(0), 0.0, "", label(""), []byte(nil), []octet(nil), []string(nil), time.Time{}, time.Duration(0),
}

// drawType draws a type of plain parts. Names are few, so that two types have some in common.
func drawType(t *rapid.T, depth int) reflect.Type {
	shape := 0
	if depth > 0 {
		shape = rapid.IntRange(0, 4).Draw(t, "shape")
	}
	switch shape {
	case 0:
		return reflect.TypeOf(rapid.SampledFrom(plainLeaves).Draw(t, "leaf"))
	case 1:
		return reflect.PointerTo(drawType(t, depth-1))
	case 2:
		return reflect.SliceOf(drawType(t, depth-1))
	}
	var fields []reflect.StructField
	names := rapid.SampledFrom([]string{"", "-", "a", "b", "ab", "größe", "a.b", strings.Repeat("n", 40)})
	for i, name := range rapid.SliceOfNDistinct(names, 0, 5, rapid.ID).Draw(t, "names") {
		tag := name + rapid.SampledFrom([]string{"", ",omitempty", ",index=x:1,ordered"}).Draw(t, "options")
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: drawType(t, depth-1), Tag: reflect.StructTag(fmt.Sprintf("grid:%q", tag))})
	}
	return reflect.StructOf(fields)
}

// drawValue fills v, also with what cannot be stored.
func drawValue(t *rapid.T, v reflect.Value) {
	if rapid.IntRange(0, 5).Draw(t, "zero") == 5 {
		return
	}
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(rapid.Int64Range(-1<<38, 1<<38).Draw(t, "seconds"), rapid.Int64Range(0, 1).Draw(t, "nanoseconds"))))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(rapid.Int64().Draw(t, "int"))
	case v.CanUint():
		v.SetUint(rapid.Uint64().Draw(t, "uint"))
	case v.CanFloat():
		v.SetFloat(rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{math.NaN(), math.Inf(-1), math.Copysign(0, -1), 1e300})).Draw(t, "float"))
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat(rapid.String().Draw(t, "text"), rapid.SampledFrom([]int{1, 300}).Draw(t, "times")))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		drawValue(t, v.Elem())
	case v.Kind() == reflect.Slice:
		n := rapid.SampledFrom([]int{0, 1, 2, 17}).Draw(t, "length")
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range min(n, 2) {
			drawValue(t, v.Index(i))
		}
	default:
		for _, f := range v.Fields() {
			drawValue(t, f)
		}
	}
}

// Plain types give the bytes, values and errors that the general encoder and decoder give: also when
// they read what another type has written, and into a value that is not zero.
func TestPlainTypesAreStoredLikeAllOthers(t *testing.T) {
	drawn, plains := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			own := drawType(t, 3)
			v := reflect.New(own)
			drawValue(t, v.Elem())
			want, wantErr := marshalAny(v.Interface())
			for _, x := range []reflect.Value{v, v.Elem()} {
				if got, err := Marshal(x.Interface()); !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
					t.Fatalf("%#v is % x, %v; want % x, %v", v.Elem(), got, err, want, wantErr)
				}
			}
			for _, into := range []reflect.Type{own, drawType(t, 3), drawType(t, 0)} {
				if differs := readBothWays(want, into, rapid.Bool().Draw(t, "filled")); differs != "" {
					t.Fatal(differs)
				}
			}
			if drawn++; marshalPlain(v.Interface()) != nil && unmarshalPlain(want, reflect.New(own).Interface()) {
				plains++
			}
		}
	})
	if plains < drawn/2 {
		t.Errorf("only %d of %d values were written and read as plain ones", plains, drawn)
	}
}

// readBothWays says how Unmarshal and the general decoder differ, if they do.
func readBothWays(b []byte, into reflect.Type, filled bool) string {
	ours, theirs := reflect.New(into), reflect.New(into)
	if p := plainOf(into); p != nil && filled {
		p.sample(ours.Elem())
		p.sample(theirs.Elem())
	}
	err, wantErr := Unmarshal(b, ours.Interface()), unmarshalAny(b, theirs.Interface())
	if fmt.Sprint(err) == fmt.Sprint(wantErr) && reflect.DeepEqual(ours.Interface(), theirs.Interface()) {
		return ""
	}
	return fmt.Sprintf("% x as %v is %#v, %v; want %#v, %v", b, into, ours.Elem(), err, theirs.Elem(), wantErr)
}

// A number that its field cannot hold is refused, whichever types wrote and read it.
func TestPlainNumbersAreReadLikeAllOthers(t *testing.T) {
	for _, number := range []any{-1, 128, -129, 1 << 16, 1 << 32, uint64(math.MaxUint64), 0.1, 1e300, math.Inf(1), nil} {
		b, err := Marshal(number)
		if err != nil {
			t.Fatal(err)
		}
		for _, leaf := range plainLeaves {
			if differs := readBothWays(b, reflect.TypeOf(leaf), false); differs != "" {
				t.Error(differs)
			}
		}
	}
}

type (
	chain    struct{ Next *chain }
	embedder struct{ chain }
	unsure   int
	// cents and folded have functions registered for them.
	cents  int64
	folded string
)

func (u unsure) IsZero() bool { return u < 0 }

// What has a say in how it is stored keeps it.
func TestWhatIsNotPlain(t *testing.T) {
	msgpack.Register(cents(0), func(e *msgpack.Encoder, v reflect.Value) error { return e.EncodeFloat64(float64(v.Int()) / 100) }, nil)
	msgpack.Register(folded(""), nil, func(d *msgpack.Decoder, v reflect.Value) error {
		s, err := d.DecodeString()
		v.SetString(strings.ToLower(s))
		return err
	})
	for _, v := range []any{
		chain{}, embedder{}, netip.Addr{}, []any{}, map[string]int{}, [2]int{}, struct{ Price cents }{}, []folded{},
		struct {
			N unsure `grid:"n,omitempty"`
		}{},
		struct {
			N int `msgpack:"m"`
		}{},
		struct {
			N int `grid:"n,alias:m"`
		}{},
	} {
		if plainOf(reflect.TypeOf(v)) != nil {
			t.Errorf("%T is taken for plain", v)
		}
	}
}

// BenchmarkCodec writes and reads an ordinary entry, as a plain one and by the general encoder.
func BenchmarkCodec(b *testing.B) {
	type ticket struct {
		ID    string    `grid:"id,key"`
		Owner string    `grid:"owner,index"`
		Price int64     `grid:"price"`
		Sold  time.Time `grid:"sold"`
		Seats []int     `grid:"seats"`
	}
	v := ticket{"A1", "ada", 4500, time.Unix(1e9, 0), []int{12, 13}}
	for _, by := range []struct {
		name      string
		marshal   func(any) ([]byte, error)
		unmarshal func([]byte, any) error
	}{{"plain", Marshal, Unmarshal}, {"general", marshalAny, unmarshalAny}} {
		b.Run(by.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				value, err := by.marshal(&v)
				if err == nil {
					err = by.unmarshal(value, new(ticket))
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
