package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// EachArrival watches a space. It calls arrived once the watch is established, so that no earlier
// entry is missed, and again whenever a match may have arrived. It stops when arrived returns true
// or an error, and returns ErrNotFound on timeout.
func (h *Handle) EachArrival(ctx context.Context, def *space.Definition, f typed.Filter, wait time.Duration, arrived func() (bool, error)) error {
	template, condition, err := typed.FilterFor(def, f)
	if err != nil {
		return err
	}
	w, err := h.watch(*def, template, condition, WatchOptions{Now: true})
	if err != nil {
		return err
	}
	if p, ok := h.Routed(def, template, condition); ok {
		w.req.From = slices.DeleteFunc(w.req.From, func(x rpc.FollowFrom) bool { return x.Partition != p })
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for e, err := range w.Events(hosting.WithOptions(waiting, hosting.Options{ZeroCopy: true})) {
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return fmt.Errorf("grid: the wait was given up: %w", context.Cause(ctx))
		case waiting.Err() != nil:
			return space.ErrNotFound
		default:
			return err
		}
		switch e.Kind {
		case SnapshotEnd, Written, Updated, Matched:
			if done, err := arrived(); done || err != nil {
				return err
			}
		}
	}
	return errors.New("grid: a watch ended without an error")
}
