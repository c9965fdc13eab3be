package form

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// moreTimeout is how long a complete response may be delayed to find out whether more entries
// match.
const moreTimeout = 2 * time.Second

// More reports whether entries other than those in changed still match a filter after a take, claim
// or change with that filter. It runs a query and blocks for at most two seconds. If the query
// fails it returns true, so that the caller asks again.
func More(ctx context.Context, g *grid.Grid, spaceName string, f grid.Filter, allowScan bool, changed []grid.Entry) bool {
	ctx, cancel := context.WithTimeout(ctx, moreTimeout)
	defer cancel()
	known := make(map[string]bool, len(changed))
	for i := range changed {
		known[string(changed[i].Key)] = true
	}
	for e, err := range g.Query(ctx, spaceName, f, grid.QueryOptions{Limit: len(changed) + 1, AllowScan: allowScan}) {
		if err != nil || !known[string(e.Key)] {
			return true
		}
	}
	return false
}
