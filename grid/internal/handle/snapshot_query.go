package handle

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// ErrConsistentLocal refuses a read that asks to be both consistent and local.
var ErrConsistentLocal = &space.Error{Code: space.CodeInvalid, Detail: "a consistent read is never local", Hint: "choose one of the two"}

// querySnapshot is query with QueryOptions.Consistent.
func (h *Handle) querySnapshot(ctx context.Context, def *space.Definition, q snapshot.Query, o QueryOptions, yield func(Entry, error) bool) {
	if o.Local {
		yield(Entry{}, ErrConsistentLocal)
		return
	}
	q.Space, q.Limit, q.Archive = def.ID, max(o.Limit, 0), o.Archive || h.complete(def.ID)
	err := h.WithSnapshot(ctx, []space.ID{def.ID}, func(s *GridSnapshot) error {
		begun := false
		for page, err := range s.Held.Scan(ctx, q, h.partitionsFor(def, &q)...) {
			if err != nil && !begun {
				return err
			}
			if err != nil { // entries cannot be taken back, so there is no retry
				yield(Entry{}, err)
			}
			for i := range page {
				if begun = true; !yield(typed.EntryOf(page[i]), nil) {
					return nil
				}
			}
		}
		return nil
	})
	if err != nil {
		yield(Entry{}, err)
	}
}
