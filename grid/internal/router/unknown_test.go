package router

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A rejection promises that the request had no effect and can be retried. An unknown outcome must
// not match such an error, even if the last of its attempts was rejected.
func TestAnUnknownOutcomeProvesNothing(t *testing.T) {
	ways := map[string]func(reason error) error{
		"a call": func(reason error) error {
			c := Call{maybeApplied: true}
			c.fail(reason)
			return c.Err
		},
		"a wait":            (&blockingCall{maybeApplied: true}).fail,
		"a transaction":     func(reason error) error { return &TxnUnknownError{Reason: reason} },
		"over a connection": func(reason error) error { return rpc.FromWire(rpc.ToWire(rpc.Indeterminate(reason))) },
	}
	for way, fail := range ways {
		for _, refusal := range []error{rpc.ErrUnavailable, rpc.ErrOverloaded, ErrTxnTooSlow, space.ErrConflict, space.ErrLocked} {
			if err := fail(refusal); !errors.Is(err, rpc.ErrIndeterminate) || errors.Is(err, refusal) {
				t.Errorf("%s of unknown outcome ends with %q, which passes for %q", way, err, refusal)
			}
		}
	}
}
