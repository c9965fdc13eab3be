package serve

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
)

// untilDismissed returns a context that also ends when the cluster dismisses this member. end
// cancels it and returns the error that the process must exit with. An orderly removal is not an
// error.
func (p *Process) untilDismissed(ctx context.Context, g *grid.Grid) (_ context.Context, end func() error) {
	var dismissed <-chan error
	if g.Node() != nil {
		dismissed = g.Node().Dismissed()
	}
	ctx, cancel := context.WithCancel(ctx)
	why := make(chan error, 1)
	go func() {
		defer cancel()
		select {
		case err := <-dismissed:
			why <- err
		case <-ctx.Done():
			why <- nil
		}
	}()
	return ctx, func() error {
		cancel()
		err := <-why
		if errors.Is(err, cluster.ErrRemoved) {
			p.notef("%v", err)
			return nil
		}
		return err
	}
}
