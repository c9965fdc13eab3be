package grid

import (
	"cmp"
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// leastPage and leastPageBytes set the page size for a partition with an archive. Pages are large
	// because a store is sorted by key, so each page costs a scan of all entries.
	leastPage      = 4096 // entries
	leastPageBytes = 8 << 20
)

// pageArchive works like a Match that includes the archive, for the bookmark's partition only.
func (g *Grid) pageArchive(ctx context.Context, id space.ID, from Bookmark, limit int) (cluster.Matched, error) {
	l := archivePager{from: from.Order, most: max(limit, leastPage)}
	q := cluster.Browse{Space: id, Partition: from.Partition, Limit: handle.BrowsePage}
	for more := true; more; more = len(q.Behind) > 0 {
		b, err := g.router.Browse(ctx, cluster.Linearizable, q)
		if err != nil || b.Code != space.OK {
			return cluster.Matched{Code: b.Code}, err
		}
		if b.InMemory {
			return g.router.Match(ctx, cluster.Linearizable, cluster.Match{
				Space: id, Partitions: []space.PartitionID{from.Partition}, From: from.Order, Limit: limit, AllowScan: true,
			})
		}
		for i := range b.Entries {
			l.add(&b.Entries[i])
		}
		q.Behind, q.Since = b.Next, b.Since
	}
	l.cut()
	m := cluster.Matched{Entries: l.entries, Next: l.below}
	if l.below == 0 {
		m.Done = 1
	}
	return m, nil
}

// archivePager is a top-k selection. From entries added in any order, it keeps those with the
// lowest order numbers at or above from, up to the page size.
type archivePager struct {
	from uint64
	most int // entries
	// below is the lowest order number that did not fit, or 0 if all did.
	below   uint64
	entries []space.Entry
	size    int // bytes of keys and values
}

func (l *archivePager) add(e *space.Entry) {
	if e.Order < l.from || l.below > 0 && e.Order >= l.below {
		return
	}
	l.entries = append(l.entries, *e)
	l.size += len(e.Key) + len(e.Value)
	// Collect up to twice the page size, to amortize the cost of sorting.
	if len(l.entries) >= 2*l.most || l.size >= 2*leastPageBytes {
		l.cut()
	}
}

// cut sorts the entries and drops those that do not fit.
func (l *archivePager) cut() {
	slices.SortFunc(l.entries, func(a, b space.Entry) int { return cmp.Compare(a.Order, b.Order) })
	n := 0
	for l.size = 0; n < min(len(l.entries), l.most) && l.size < leastPageBytes; n++ {
		l.size += len(l.entries[n].Key) + len(l.entries[n].Value)
	}
	if n < len(l.entries) {
		l.below = l.entries[n].Order
		clear(l.entries[n:])
		l.entries = l.entries[:n]
	}
}
