package gocodec

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// probeFrames is how many stack frames a probe inspects.
	probeFrames = 128
	// firstDepthCheck is the size in bytes at which the output of a custom encoder is first checked
	// for its depth. Each further check is at twice the size.
	firstDepthCheck = 1 << 10
)

// registered reports whether the program has given the msgpack library functions for a type, by
// msgpack.Register. The library has no way to ask, so it is probed: it gets a zero value and a stream
// that panics, and the stack shows which function it has dispatched to.
func registered(t reflect.Type) bool {
	named := pointee(t)
	if named == nil || named.PkgPath() == "" || named == timeType || overflowsLibrary(named, nil) {
		return false
	}
	e := msgpack.NewEncoder(probeStream{})
	e.SetCustomStructTag(TagName)
	e.UseArrayEncodedStructs(true) // a struct then writes its header before it looks at a field
	d := msgpack.NewDecoder(probeStream{})
	return dispatchesOutside(func() error { return e.EncodeValue(reflect.New(t).Elem()) }) ||
		dispatchesOutside(func() error { return d.DecodeValue(reflect.New(t).Elem()) })
}

// overflowsLibrary reports whether the library would recurse without end while it lists the fields
// of a type: one embeds a struct around it, or points to itself.
func overflowsLibrary(t reflect.Type, outer []reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	if slices.Contains(outer, t) {
		return true
	}
	for f := range t.Fields() {
		if inner := pointee(f.Type); inner == nil || f.Anonymous && overflowsLibrary(inner, append(slices.Clip(outer), t)) {
			return true
		}
	}
	return false
}

// probeStream panics at its first use.
type probeStream struct{}

func (probeStream) Write([]byte) (int, error) { panic("gocodec: probe") }
func (probeStream) Read([]byte) (int, error)  { panic("gocodec: probe") }

// dispatchesOutside runs a probe and reports whether it panics below a function that the library
// has been given. Extensions count as such.
func dispatchesOutside(probe func() error) (outside bool) {
	defer func() {
		if recover() == nil {
			return
		}
		library := reflect.TypeFor[msgpack.Encoder]().PkgPath() + "."
		callers := make([]uintptr, probeFrames)
		frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
		for callee, more := "", true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			switch {
			case f.Function == library+"(*Encoder).EncodeValue", f.Function == library+"(*Decoder).DecodeValue":
				outside = !strings.HasPrefix(callee, library) || strings.Contains(callee, "makeExtEncoder")
			case strings.HasSuffix(f.Function, ".dispatchesOutside"):
				return
			}
			callee = f.Function
		}
	}()
	_ = probe() // an error comes from a marshaler that rejects its zero value
	return false
}

// boundedBuffer collects the output of a custom encoder. It fails once that is too deep or too large,
// which ends the recursion of an encoder that follows a cycle.
type boundedBuffer struct {
	b         []byte
	nextCheck int
}

func (w *boundedBuffer) Write(p []byte) (int, error) {
	if len(p) > msgp.MaxValue-len(w.b) {
		return 0, msgp.ErrTooLarge
	}
	if w.b = append(w.b, p...); len(w.b) >= w.nextCheck {
		if errors.Is(msgp.Check(w.b), msgp.ErrTooDeep) {
			return 0, msgp.ErrTooDeep
		}
		w.nextCheck *= 2
	}
	return len(p), nil
}

// encodeWith returns what a function writes to an encoder of the library.
func encodeWith(encode func(*msgpack.Encoder) error) ([]byte, error) {
	w := &boundedBuffer{nextCheck: firstDepthCheck}
	e := msgpack.NewEncoder(w)
	e.SetCustomStructTag(TagName)
	e.UseCompactInts(true)
	err := encode(e)
	return w.b, err
}

// decoderOf returns a decoder of the library for a value that has been checked.
func decoderOf(value []byte) *msgpack.Decoder {
	d := msgpack.NewDecoder(bytes.NewReader(value))
	d.SetCustomStructTag(TagName)
	return d
}
