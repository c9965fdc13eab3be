package lazycontext_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/internal/sys/lazycontext"
)

var errParent, errOwn = errors.New("the parent has ended"), errors.New("out of time")

type valueKey struct{}

// observe returns all that can be seen of a context. Unless waits is set, it does not call Done.
func observe(ctx context.Context, waits bool) string {
	seen := fmt.Sprint(ctx.Err(), context.Cause(ctx), ctx.Value(valueKey{}))
	if !waits {
		return seen
	}
	derived, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case <-ctx.Done():
		return fmt.Sprint(seen, "done", context.Cause(derived))
	default:
		return fmt.Sprint(seen, "open", context.Cause(derived))
	}
}

// In any order of cancellations and looks, the context shows what that of context.WithCancelCause does.
func TestEqualsWithCancelCause(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		parent, endParent := context.WithCancelCause(context.WithValue(t.Context(), valueKey{}, seed))
		want, cancel := context.WithCancelCause(parent)
		got := lazycontext.New(parent)
		for step := range 5 {
			switch draw := r.IntN(5); draw {
			case 0:
				endParent(errParent)
			case 1, 2:
				cause := []error{nil, errOwn}[draw-1]
				cancel(cause)
				got.Cancel(cause)
			default:
				if g, w := observe(got, draw == 3), observe(want, draw == 3); g != w {
					t.Fatalf("seed %d, step %d: %s, want %s", seed, step, g, w)
				}
			}
		}
		endParent(nil)
		cancel(nil)
	}
}

// A goroutine that begins to wait while the context is canceled does not miss that.
func TestCancelReachesAConcurrentWaiter(t *testing.T) {
	t.Parallel()
	for range 2000 {
		ctx := lazycontext.New(t.Context())
		var waiters sync.WaitGroup
		for range 2 {
			waiters.Go(func() { <-ctx.Done() })
		}
		ctx.Cancel(nil)
		waiters.Wait()
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Fatal(ctx.Err())
		}
	}
}
