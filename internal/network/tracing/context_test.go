package tracing

import (
	"context"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const ids = "4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7"

// Only a traceparent that W3C Trace Context allows is taken. A bad tracestate does not cost the trace.
func TestParseHeaders(t *testing.T) {
	for header, valid := range map[string]bool{
		"00-" + ids + "-01": true, "00-" + ids + "-00": true, "cc-" + ids + "-01-later": true,
		"": false, "00-" + ids: false, "00-" + ids + "-01-": false, "00-" + ids + "-1": false, "00-" + ids + "-0x": false,
		"ff-" + ids + "-01": false, "0-" + ids + "-01": false, "00-" + strings.ToUpper(ids) + "-01": false,
		"00-" + strings.Repeat("0", 32) + ids[32:] + "-01": false, "00-" + ids[:33] + strings.Repeat("0", 16) + "-01": false,
	} {
		if sc := ParseHeaders(header, ""); sc.IsValid() != valid || sc.IsSampled() != (valid && strings.Contains(header, "-01")) {
			t.Errorf("%q gives %+v", header, sc)
		}
	}
	long := "a=" + strings.Repeat("x", 256) + ",b=" + strings.Repeat("x", 256)
	for state, want := range map[string]string{"a=1,b=2": "a=1,b=2", "not a state": "", long: ""} {
		if sc := ParseHeaders("00-"+ids+"-01", state); !sc.IsSampled() || sc.TraceState().String() != want {
			t.Errorf("%q gives %+v", state, sc)
		}
	}
}

// An unsampled trace gets from a header, through the wire and into a handler's context without an allocation.
func TestUnsampledCallAllocatesNothing(t *testing.T) {
	var caller, callee Carrier
	var got trace.SpanContext
	buf := make([]byte, 0, MaxBytes)
	allocations := testing.AllocsPerRun(100, func() {
		_, _, sc := StartCall(caller.With(context.Background(), ParseHeaders("00-"+ids+"-00", "a=1"), nil), "shop", "buy")
		ctx := callee.With(context.Background(), Parse(Append(buf, sc)[1:]), nil)
		c := NewCall(ctx, "shop", "buy", "m1")
		c.Enqueue()
		got = trace.SpanContextFromContext(c.BeginAttempt(ctx))
		c.EndAttempt("")
		c.Commit("")
		c.End()
	})
	if allocations != 0 || got.TraceID().String() != ids[:32] {
		t.Errorf("%v allocations, and the handler has %+v", allocations, got)
	}
}

// FuzzContext: no input makes a parser panic, and what is valid survives encoding.
func FuzzContext(f *testing.F) {
	f.Add("00-"+ids+"-01", "a=1,b=2")
	f.Add(strings.Repeat("\x01", fixedBytes)+"a=1", "")
	f.Fuzz(func(t *testing.T, text, state string) {
		for _, sc := range []trace.SpanContext{ParseHeaders(text, state), Parse([]byte(text))} {
			if again := Parse(wire.NewParser(Append(nil, sc)).Bytes(MaxBytes)); !again.Equal(sc) {
				t.Errorf("%+v becomes %+v", sc, again)
			}
		}
	})
}
