package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// pageExchanges limits the requests per page, so that paging through mostly empty partitions still
// returns in bounded steps.
const pageExchanges = 64

// Bookmark is a pagination cursor for a space. Entries are ordered by partition, and within a
// partition by their first write. The order survives leader changes and partition moves, so a
// bookmark is valid on any handle. The zero Bookmark is the start.
type Bookmark struct {
	Partition space.PartitionID
	Order     uint64
}

// Page returns about limit entries of a space, starting at a bookmark, and the bookmark of the next
// page. done reports that there are no more pages; a short or empty page need not be the last.
//
// Each page reads the data committed at the time of the call. An entry that exists throughout the
// scan is returned exactly once. An entry written during the scan may be missed, and one that is
// removed and written again may be returned twice.
//
// Archived entries are included. If a space may have any, each page scans one partition in a store,
// and holds more entries than limit.
func (g *Grid) Page(ctx context.Context, id space.ID, from Bookmark, limit int) (entries []Entry, next Bookmark, done bool, err error) {
	table := g.router.State().Table
	if len(table) == 0 {
		return nil, from, false, errUnformed
	}
	for range pageExchanges {
		if int(from.Partition) >= len(table) {
			return entries, from, true, nil
		}
		run := []space.PartitionID{from.Partition}
		for p := from.Partition + 1; int(p) < len(table) && table[p] == table[from.Partition]; p++ {
			run = append(run, p)
		}
		m, err := g.router.Match(ctx, cluster.Linearizable, cluster.Match{
			Space: id, Partitions: run, From: from.Order, Limit: limit - len(entries), AllowScan: true, Whole: true,
		})
		if err == nil && m.Code == space.CodeArchived {
			if m.Code = space.OK; m.Done == 0 {
				run = run[:1]
				m, err = g.pageArchive(ctx, id, from, limit-len(entries))
			}
		}
		if err == nil {
			err = m.Code.Err()
		}
		if err != nil {
			return nil, from, false, err
		}
		for _, e := range m.Entries {
			entries = append(entries, g.ownEntry(ctx, entryOf(e)))
		}
		from = Bookmark{Partition: from.Partition + space.PartitionID(m.Done), Order: m.Next}
		if m.Done == len(run) {
			from.Order = 0
		}
		if len(entries) >= limit {
			break
		}
	}
	return entries, from, int(from.Partition) >= len(table), nil
}

// Clock estimates the current time on a partition's clock, which Entry.Deadline refers to.
func (g *Grid) Clock(ctx context.Context, p space.PartitionID) (space.Time, error) {
	if v := g.localView(hosting.OptionsOf(ctx).LocalReads, true); v != nil {
		return v.Clock(p), nil
	}
	return g.router.Clock(ctx, p)
}
