package router

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// silentMember never answers a request for the agreed state.
type silentMember struct{ rpc.Service }

func (silentMember) AgreedState(ctx context.Context) (*control.State, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// A request whose space could not be checked has not been sent. So it is retried, and its outcome is not in doubt.
func TestAnUncheckedSpaceIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topology := NewRemoteTopology(serving(t, silentMember{}, silentMember{}), []string{"a:1", "b:1"})
		defer topology.Close()
		topology.layout.highest.Store(2) // as after a restore of a backup that lacks the space
		err := topologyBinding{topology}.CheckSpace(t.Context(), 2)
		if !errors.Is(err, rpc.ErrUnavailable) || errors.Is(err, rpc.ErrIndeterminate) {
			t.Errorf("got %v, want an error that matches only ErrUnavailable", err)
		}
	})
}
