package hotkey

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

func TestOnlyACurrentStateSaysThatASpaceIsMissing(t *testing.T) {
	for refresh, want := range map[error]error{nil: space.ErrNoSpace, errors.New("no leader"): rpc.ErrUnavailable} {
		sc := NewScheduler(t.Context(), Config{
			State:   control.NewControl().State,
			Refresh: func(context.Context) error { return refresh },
			Invoke: func(_ context.Context, _ *rpc.Invocation, v *View) ([]space.Op, error) {
				if v.Definition("seats") == nil {
					return nil, space.ErrNoSpace
				}
				return nil, nil
			},
		})
		q := sc.newCall(t.Context(), &rpc.Invocation{})
		if _, err := sc.attempt(q, sc.newView(nil, space.New(0, space.History{}), q, time.Now())); !errors.Is(err, want) {
			t.Errorf("after a refresh with the error %v, the run failed with %v, want %v", refresh, err, want)
		}
	}
}
