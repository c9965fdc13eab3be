package dispatch

import (
	"context"
	"errors"
	"testing"

	"go.opentelemetry.io/otel/trace"
)

// startingSelf is a member that has no unit.
type startingSelf struct{ namedSelf }

func (startingSelf) Lookup(_, _ string) (method, expected bool) { return false, false }
func (startingSelf) Superseded() error                          { return nil }

// TestAStartingMemberDeclines: it accepts requests before it has the list of members. Until then it must not report
// that a service, a handler or a worker does not exist.
func TestAStartingMemberDeclines(t *testing.T) {
	behind := errors.New("no leader is known")
	d := New(Config{
		Self: startingSelf{}, TracerProvider: func() trace.TracerProvider { return nil },
		Members: func() []Address { return nil }, Agree: func(context.Context) error { return behind },
	})
	c := call{demand: demand{handler: servicePrefix + "pay"}, unit: "shop"}
	for name, request := range map[string][]byte{
		"call":     c.encode(t.Context(), kindCall, "", false),
		"handlers": {kindHandlers},
		"stop":     {kindStop, 'w'},
	} {
		if r := d.answer(t.Context(), request, nil, nil); r.Status != statusDeclined {
			t.Errorf("%s: status %d (%s), want it declined", name, r.Status, r.Body)
		}
	}
}
