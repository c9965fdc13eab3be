package resp

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid"
)

// firstCursor starts an iteration and marks its end, as in SCAN.
const firstCursor = "0"

// queryPage serves SPACE.QUERY with CURSOR. It replies with the next cursor and an array of entries.
func (cs *connState) queryPage(name string, a spaceArgs) {
	o := a.queryOptions(a.limit)
	if *a.cursor != firstCursor {
		o.After = *a.cursor
	}
	page, err := cs.commands.grid.QueryPage(cs.ctx, name, a.filter, o)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(2)
	cs.out.Bulk([]byte(cmp.Or(page.Next, firstCursor)))
	cs.entries(page.Values, true)
}

func (a *spaceArgs) queryOptions(limit int) grid.QueryOptions {
	return grid.QueryOptions{Limit: limit, AllowScan: a.allowScan, Local: a.local, Archive: a.archive, Consistent: a.consistent, OrderBy: a.orderBy}
}
