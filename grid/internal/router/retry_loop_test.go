package router

import (
	"context"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func TestTheDeadlineDoesNotHideASeal(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ended      bool
		last, want error
	}{
		"cut short":               {true, rpc.ErrUnavailable, seal.ErrSealed},
		"cut short, may have run": {true, rpc.Indeterminate(context.Canceled), rpc.ErrIndeterminate},
		"another failure":         {false, rpc.ErrUnavailable, rpc.ErrUnavailable},
	} {
		loop := retryLoop{ctx: t.Context(), reason: seal.ErrSealed}
		if c.ended {
			loop.ctx = ended
		}
		if loop.noteFailure(c.last); !errors.Is(loop.reason, c.want) {
			t.Errorf("%s: the reason is %v, want %v", name, loop.reason, c.want)
		}
	}
}
