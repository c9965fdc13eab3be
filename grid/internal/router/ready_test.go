package router

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// refusesThenHangs is a Topology whose first exchanges are refused, and whose next one lasts until
// its context ends.
type refusesThenHangs struct{ refusals int }

func (*refusesThenHangs) State() *control.State { return &control.State{} }

func (t *refusesThenHangs) Refresh(ctx context.Context) error {
	if t.refusals > 0 {
		t.refusals--
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, wire.ErrPortFull)
	}
	<-ctx.Done()
	return fmt.Errorf("%w: %w", rpc.ErrUnavailable, ctx.Err())
}

func (t *refusesThenHangs) Agree(ctx context.Context) error { return t.Refresh(ctx) }

// A deadline that passes during an attempt does not hide why the attempts before it failed.
func TestTheDeadlineDoesNotHideARefusal(t *testing.T) {
	for name, wait := range map[string]func(*Router, context.Context) error{
		"Ready":    (*Router).Ready,
		"Agree":    (*Router).Agree,
		"caughtUp": func(r *Router, ctx context.Context) error { return r.caughtUp(ctx, 1) },
	} {
		for refusals, want := range []error{context.DeadlineExceeded, wire.ErrPortFull, wire.ErrPortFull} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				r := NewRouter(RouterConfig{Topology: &refusesThenHangs{refusals}})
				defer r.Close()
				if err := wait(r, ctx); !errors.Is(err, want) || !errors.Is(err, rpc.ErrUnavailable) {
					t.Errorf("%s after %d refusals: %v, want %v", name, refusals, err, want)
				}
			})
		}
	}
}
