package grid

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// browsePage is how many entries a query that includes the archive fetches at a time.
const browsePage = 1024

// complete reports whether a search must cover every entry even though the caller did not ask for
// the archive. That is the case if the space has no memory limit, although an earlier limit may
// have left entries archived. It uses the handle's current definition, since the caller's may be
// older. If it returns false the search omits entries, and it logs a warning.
func (g *Grid) complete(id space.ID) bool {
	def, ok := g.router.State().SpaceByID(id)
	if !ok || def.MemoryLimit == 0 && !def.Source.OnMiss {
		return true
	}
	g.warnMemoryOnly(def)
	return false
}

// memoryLimited reports whether a space has a memory limit, as far as this handle knows.
func (g *Grid) memoryLimited(id space.ID) bool {
	def, ok := g.router.State().SpaceByID(id)
	return ok && def.MemoryLimit > 0
}

// browse yields the matches in memory and in the archive, partition by partition.
func (g *Grid) browse(ctx context.Context, q cluster.Browse, o QueryOptions, yield func(Entry, error) bool) {
	left := o.Limit
	for p := range g.router.State().Table {
		q.Partition = space.PartitionID(p)
		n, more := g.browsePartition(ctx, q, o, left, yield)
		if left -= n; !more || o.Limit > 0 && left == 0 {
			return
		}
	}
}

// browsePartition yields the matches in one partition, including archived entries, a page at a
// time. It returns their number and whether to continue.
func (g *Grid) browsePartition(ctx context.Context, q cluster.Browse, o QueryOptions, limit int, yield func(Entry, error) bool) (int, bool) {
	n := 0
	for more := true; more; more = len(q.Behind) > 0 && (o.Limit == 0 || n < limit) {
		q.Limit = browsePage
		if o.Limit > 0 {
			q.Limit = min(q.Limit, limit-n)
		}
		b, err := g.router.Browse(ctx, o.level(), q)
		if err == nil {
			err = b.Code.Err()
		}
		if err != nil {
			yield(Entry{}, err)
			return n, false
		}
		if b.InMemory {
			m := cluster.Match{Space: q.Space, Template: q.Template, Predicate: q.Predicate, AllowScan: true, Partitions: []space.PartitionID{q.Partition}}
			return g.queryGroup(ctx, m, o, limit, yield)
		}
		for _, e := range b.Entries {
			n++
			if !yield(entryOf(e), nil) {
				return n, false
			}
		}
		q.Behind, q.Since = b.Next, b.Since
	}
	return n, true
}
