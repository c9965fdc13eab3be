package integration_test

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

type inner struct {
	Small int8 `grid:"small"`
}

// numbers has a field of every kind that can hold less than what is stored.
type numbers struct {
	inner
	I8     int8           `grid:"i8"`
	I      int            `grid:"i"`
	U      uint           `grid:"u"`
	U8     *uint8         `grid:"u8"`
	F32    float32        `grid:"f32"`
	F64    float64        `grid:"f64"`
	List   []int16        `grid:"list"`
	Floats []float32      `grid:"floats"`
	Bytes  []byte         `grid:"bytes"`
	Map    map[int8]inner `grid:"map"`
	Next   *numbers       `grid:"next"`
	When   time.Time      `grid:"when"`
}

func stored(t testing.TB, fields map[string]any) []byte {
	t.Helper()
	b, err := grid.FieldsOf(fields)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestNumbersThatDoNotFitAreRefused, with the field's name, where the low bits of
// them would be another number.
func TestNumbersThatDoNotFitAreRefused(t *testing.T) {
	for _, x := range []struct {
		fields map[string]any
		want   string
	}{
		{map[string]any{"i8": 300}, `field "i8": 300 does not fit int8`},
		{map[string]any{"i8": -129}, `field "i8": -129`},
		{map[string]any{"i": uint64(math.MaxUint64)}, `field "i": 18446744073709551615 does not fit int`},
		{map[string]any{"u": -1}, `field "u": -1 does not fit uint`},
		{map[string]any{"u8": 256}, `field "u8": 256`},
		{map[string]any{"f32": 1e300}, `field "f32": 1e+300 does not fit float32`},
		{map[string]any{"small": 128}, `field "small": 128`},
		{map[string]any{"list": []any{1, 40000}}, `field "list.1": 40000`},
		{map[string]any{"next": map[string]any{"next": map[string]any{"i8": 128}}}, `field "next.next.i8": 128`},
	} {
		var v numbers
		err := grid.Unmarshal(stored(t, x.fields), &v)
		if !errors.Is(err, grid.ErrWrongKind) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%v: %v, %+v", x.fields, err, v)
		}
	}
	var alone int8
	if err := grid.Unmarshal([]byte{0xcd, 1, 44}, &alone); !errors.Is(err, grid.ErrWrongKind) {
		t.Errorf("300 alone is %d, %v", alone, err)
	}
	var i struct{ I int }
	if err := grid.Unmarshal(stored(t, map[string]any{"I": uint64(math.MaxUint64)}), &i); !errors.Is(err, grid.ErrWrongKind) {
		t.Errorf("a type that holds all but huge integers: %+v, %v", i, err)
	}
}

// TestNumbersAreReadAsTheyWereWritten, also those of 32 bits, which are stored with 64.
func TestNumbersAreReadAsTheyWereWritten(t *testing.T) {
	u8, when := uint8(255), time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	in := numbers{
		inner: inner{-128}, I8: 127, I: math.MinInt64, U: math.MaxUint, U8: &u8, F32: 0.1, F64: 0.1,
		List: []int16{-32768, 32767}, Floats: []float32{math.MaxFloat32, 0, 1, float32(math.Inf(-1))}, Bytes: []byte{0xcf, 0xcb},
		Map: map[int8]inner{-1: {1}}, Next: &numbers{F32: -2.5, When: when}, When: when,
	}
	b, err := grid.Marshal(in)
	if err != nil {
		t.Fatal(err)
	}
	var out numbers
	if err := grid.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	again, err := grid.Marshal(out)
	if err != nil || !bytes.Equal(again, b) || out.F32 != in.F32 || out.Next.F32 != -2.5 || out.Floats[0] != math.MaxFloat32 {
		t.Errorf("%+v, %v", out, err)
	}
	var near numbers
	err = grid.Unmarshal(stored(t, map[string]any{"f32": 0.1, "f64": uint64(1 << 63)}), &near)
	if err != nil || near.F32 != 0.1 || near.F64 != 1<<63 {
		t.Errorf("numbers of other types: %+v, %v", near, err)
	}
}

// TestALargeFieldIsTooLarge, whichever way it is written.
func TestALargeFieldIsTooLarge(t *testing.T) {
	_, jobs, ctx := openJobs(t, 1)
	large := strings.Repeat("x", 1<<20+1)
	_, written := jobs.Write(ctx, job{ID: "j1", State: large})
	_, changed := jobs.Change(ctx, "j0", grid.Set("state", large))
	_, structs := jobs.Change(ctx, "j0", grid.Set("state", job{State: large}))
	_, plain := grid.FieldsOf(map[string]any{"state": large})
	for what, err := range map[string]error{"write": written, "change": changed, "change with a struct": structs, "plain fields": plain} {
		if !errors.Is(err, grid.ErrTooLarge) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// FuzzUnmarshal: whatever is read without an error into a small type is what was stored.
func FuzzUnmarshal(f *testing.F) {
	f.Add(stored(f, map[string]any{"i8": 300, "u": -1, "f32": 0.5, "list": []any{1}, "next": map[string]any{"i8": 1}}))
	f.Add(stored(f, map[string]any{"small": 1, "f64": uint64(1 << 63)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var small numbers
		if grid.Unmarshal(b, &small) != nil {
			return
		}
		var wide struct {
			I8 int64 `grid:"i8"`
		}
		if err := grid.Unmarshal(b, &wide); err != nil || wide.I8 != int64(small.I8) {
			t.Fatalf("%x: %d and %d, %v", b, small.I8, wide.I8, err)
		}
	})
}

// BenchmarkUnmarshal reads a type whose numbers hold whatever is stored, and one whose
// numbers have to be looked at.
func BenchmarkUnmarshal(b *testing.B) {
	type plain struct {
		ID, Owner, State string
		Row, Price       int
	}
	type narrow struct {
		ID, Owner, State string
		Row              int32
		Price            float32
	}
	value, err := grid.Marshal(plain{ID: "A1", Owner: "ada", State: "sold", Row: 12, Price: 4500})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("plain", func(b *testing.B) { benchmarkUnmarshal[plain](b, value) })
	b.Run("narrow", func(b *testing.B) { benchmarkUnmarshal[narrow](b, value) })
}

func benchmarkUnmarshal[T any](b *testing.B, value []byte) {
	b.ReportAllocs()
	for b.Loop() {
		var v T
		if err := grid.Unmarshal(value, &v); err != nil {
			b.Fatal(err)
		}
	}
}
