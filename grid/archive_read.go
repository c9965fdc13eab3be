package grid

import (
	"context"
	"iter"

	"github.com/spacegrid/spacegrid/grid/space"
)

// firstMatches is query for callers that have no archive option; o.Limit is at least 1. In a space
// with a memory limit it searches memory first, where indexes apply, and scans the stores only if
// memory has fewer matches than the limit.
func (g *Grid) firstMatches(ctx context.Context, def *space.Definition, f Filter, o QueryOptions) iter.Seq2[Entry, error] {
	if !g.handle.MemoryLimited(def.ID) {
		return g.query(ctx, def, f, o)
	}
	return func(yield func(Entry, error) bool) {
		found, err := g.handle.MatchesInMemory(ctx, def, f, o)
		switch {
		case err != nil:
			yield(Entry{}, err)
		case len(found) < o.Limit:
			o.Archive = true
			g.query(ctx, def, f, o)(yield)
		default:
			for _, e := range found {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}
