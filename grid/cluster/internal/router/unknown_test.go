package router

import (
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TestAnUnknownOutcomeProvesNothing: what is refused had no effect and may be repeated, as
// the errors that say so promise. An outcome that is unknown since the last of several
// attempts was refused must not be taken for one of them.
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
