package rpc

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// A trace context survives encoding beside the other optional fields. Below its level a call has the bytes
// that earlier releases expect.
func TestInvocationCarriesATraceFromItsLevel(t *testing.T) {
	sc := tracing.ParseHeaders("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a=1")
	for _, call := range []Invocation{{}, {ID: "id"}, {Scatter: []byte{1}}, {ID: "id", Scatter: []byte{1}}} {
		plain := appendInvocation(nil, 1, &call)
		if SetTrace(&call, sc, space.LevelOperations-1); !bytes.Equal(appendInvocation(nil, 1, &call), plain) {
			t.Errorf("%+v has a trace below the level", call)
		}
		SetTrace(&call, sc, space.LevelOperations)
		if _, got, err := parseInvocation(appendInvocation(nil, 1, &call)); err != nil || !reflect.DeepEqual(got, call) || !TraceOf(&got).Equal(sc) {
			t.Errorf("%+v becomes %+v, %v", call, got, err)
		}
	}
}
