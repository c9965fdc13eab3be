package integration_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// libraryMarshal encodes as the releases up to 0.4.6 do.
func libraryMarshal(v any) (_ []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.SetCustomStructTag(gocodec.TagName)
	e.UseCompactInts(true)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return msgp.Canonical(nil, b.Bytes())
}

// Without an option that selects a form, values have the bytes that earlier releases gave them, so each
// release reads what the other has written.
func TestBytesAreThoseOfEarlierReleases(t *testing.T) {
	drawn, compared := 0, 0
	checkSeeded(t, func(t *rapid.T) {
		for range 10 {
			v := reflect.New(drawType(t, releasedLeaves, []string{"", ",omitempty", ",index=x:1,ordered"}, 3))
			drawValue(t, v.Elem())
			drawn++
			want, err := libraryMarshal(v.Interface())
			if err != nil {
				continue
			}
			readsBack := func(b []byte) bool {
				back := reflect.New(v.Type().Elem())
				if err := gocodec.Unmarshal(b, back.Interface()); err != nil {
					t.Fatalf("%#v: %v", v.Elem(), err)
				}
				return same(v.Elem(), back.Elem())
			}
			whole := readsBack(want) // the library omits a pointer to a zero time or decimal
			if whole {
				compared++
			}
			for _, x := range []reflect.Value{v, v.Elem()} {
				if got, err := gocodec.Marshal(x.Interface()); err != nil || whole != bytes.Equal(got, want) || !readsBack(got) {
					t.Fatalf("%#v is % x, %v; by the library % x", v.Elem(), got, err, want)
				}
			}
		}
	})
	if compared < drawn/2 {
		t.Errorf("only %d of %d values were compared", compared, drawn)
	}
}

// Under omitempty a pointer to a value that calls itself zero is stored, as one to the integer 0 is.
func TestAPointerToZeroIsNotEmpty(t *testing.T) {
	type offer struct {
		Price *decimal.Decimal `grid:"price,omitempty"`
	}
	var back offer
	b, err := gocodec.Marshal(offer{new(decimal.Zero)})
	if err = errors.Join(err, gocodec.Unmarshal(b, &back)); err != nil || back.Price == nil {
		t.Errorf("%v, %v", back, err)
	}
}

// These types have functions registered with the library.
type (
	registeredCents struct{ cents int64 }
	registeredText  struct{ textCents }
	folded          string
)

// Functions that a program has given to msgpack.Register keep deciding how their type is stored.
func TestRegisteredTypes(t *testing.T) {
	msgpack.Register(registeredCents{},
		func(e *msgpack.Encoder, v reflect.Value) error { return e.EncodeInt(v.Field(0).Int()) },
		func(d *msgpack.Decoder, v reflect.Value) error {
			return d.Decode(&v.Addr().Interface().(*registeredCents).cents)
		})
	msgpack.Register(registeredText{}, func(e *msgpack.Encoder, _ reflect.Value) error { return e.EncodeNil() }, nil)
	msgpack.Register(folded(""), nil, func(d *msgpack.Decoder, v reflect.Value) error {
		s, err := d.DecodeString()
		v.SetString(strings.ToLower(s))
		return err
	})
	type entry struct {
		A *registeredCents
		B registeredText
		C folded
	}
	b, err := gocodec.Marshal(entry{&registeredCents{5}, registeredText{}, "UP"})
	if text, _ := msgp.AppendJSON(nil, b); string(text) != `{"A":5,"B":null,"C":"UP"}` {
		t.Fatalf("%s, %v", text, err)
	}
	var back entry
	if err := gocodec.Unmarshal(b, &back); err != nil || back.A.cents != 5 || back.C != "up" {
		t.Errorf("%+v, %v", back, err)
	}
	if err := gocodec.For(reflect.TypeFor[entry]()).Storable(); err != nil {
		t.Error(err)
	}
}

type (
	selfPointer *selfPointer
	// Embedded embeds itself, which the library cannot even list the fields of.
	Embedded struct{ *Embedded }
	// Optional and behindOptional form a cycle that only omitempty walks.
	Optional struct {
		V any `grid:"v,omitempty"`
	}
	behindOptional struct{ *Optional }
	encodedRing    struct{ next *encodedRing }
)

func (r *encodedRing) EncodeMsgpack(e *msgpack.Encoder) error { return e.Encode([]any{r.next}) }

// Every kind of cycle is an error, and so is a value that shares its parts until it is too large.
func TestCycles(t *testing.T) {
	var pointer selfPointer
	var iface any
	list, table, embedded, optional, ring := make([]any, 1), map[string]any{}, &Embedded{}, &Optional{}, &encodedRing{}
	pointer, iface, list[0], table["a"], embedded.Embedded, optional.V, ring.next = &pointer, &iface, list, table, embedded, behindOptional{optional}, ring
	for i, v := range []any{pointer, iface, list, table, embedded, optional, ring} {
		if _, err := gocodec.Marshal(v); !errors.Is(err, space.ErrInvalid) {
			t.Errorf("cycle %d: %v", i, err)
		}
		if _, err := gocodec.NewArgument(v); !errors.Is(err, space.ErrInvalid) {
			t.Errorf("cycle %d as an argument: %v", i, err)
		}
	}
	if err := gocodec.Unmarshal([]byte{1}, &iface); err != nil || iface != int8(1) {
		t.Errorf("into an interface that points to itself: %v", err)
	}
	var shared any
	for range msgp.MaxDepth - 1 {
		shared = []any{shared, shared, shared, shared, shared, shared, shared, shared}
	}
	if _, err := gocodec.Marshal(shared); !errors.Is(err, space.ErrTooLarge) {
		t.Errorf("shared parts: %v", err)
	}
}

// BenchmarkCodec writes and reads an ordinary entry.
func BenchmarkCodec(b *testing.B) {
	type ticket struct {
		ID    string    `grid:"id,key"`
		Owner string    `grid:"owner,index"`
		Price int64     `grid:"price"`
		Sold  time.Time `grid:"sold"`
		Seats []int     `grid:"seats"`
	}
	v := ticket{"A1", "ada", 4500, time.Unix(1e9, 0), []int{12, 13}}
	b.ReportAllocs()
	for b.Loop() {
		value, err := gocodec.Marshal(&v)
		if err == nil {
			err = gocodec.Unmarshal(value, new(ticket))
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
