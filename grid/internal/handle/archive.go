package handle

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// BrowsePage is how many entries a query that includes the archive fetches at a time.
const BrowsePage = 1024

// complete reports whether a search must cover every entry even though the caller did not ask for
// the archive. That is the case if the space has no memory limit, although an earlier limit may
// have left entries archived. It uses the handle's current definition, since the caller's may be
// older. If it returns false the search omits entries, and it logs a warning.
func (h *Handle) complete(id space.ID) bool {
	def, ok := h.Router.State().SpaceByID(id)
	if !ok || !def.Archives() && !def.Source.OnMiss {
		return true
	}
	h.WarnMemoryOnly(def)
	return false
}

// MemoryLimited reports whether a space archives at a memory limit, as far as this handle knows.
func (h *Handle) MemoryLimited(id space.ID) bool {
	def, ok := h.Router.State().SpaceByID(id)
	return ok && def.Archives()
}

// browse yields the matches in memory and in the archive, partition by partition.
func (h *Handle) browse(ctx context.Context, q rpc.Browse, o QueryOptions, yield func(Entry, error) bool) {
	left := o.Limit
	for p := range h.Router.State().Table {
		q.Partition = space.PartitionID(p)
		n, more := h.browsePartition(ctx, q, o, left, yield)
		if left -= n; !more || o.Limit > 0 && left == 0 {
			return
		}
	}
}

// browsePartition yields the matches in one partition, including archived entries, a page at a
// time. It returns their number and whether to continue.
func (h *Handle) browsePartition(ctx context.Context, q rpc.Browse, o QueryOptions, limit int, yield func(Entry, error) bool) (int, bool) {
	n := 0
	for more := true; more; more = len(q.Behind) > 0 && (o.Limit == 0 || n < limit) {
		q.Limit = BrowsePage
		if o.Limit > 0 {
			q.Limit = min(q.Limit, limit-n)
		}
		b, err := h.Router.Browse(ctx, o.level(), q)
		if err == nil {
			err = b.Code.Err()
		}
		if err != nil {
			yield(Entry{}, err)
			return n, false
		}
		if b.InMemory {
			m := rpc.Match{Space: q.Space, Template: q.Template, Predicate: q.Predicate, AllowScan: true, Partitions: []space.PartitionID{q.Partition}}
			return h.queryGroup(ctx, m, o, limit, yield)
		}
		for _, e := range b.Entries {
			n++
			if !yield(typed.EntryOf(e), nil) {
				return n, false
			}
		}
		q.Behind, q.Since = b.Next, b.Since
	}
	return n, true
}

// MatchesInMemory returns up to o.Limit matching entries that are in memory.
func (h *Handle) MatchesInMemory(ctx context.Context, def *space.Definition, f typed.Filter, o QueryOptions) (found []Entry, err error) {
	q := rpc.Match{Space: def.ID, AllowScan: o.AllowScan}
	if q.Template, q.Predicate, err = typed.FilterFor(def, f); err != nil {
		return nil, err
	}
	for _, q.Partitions = range h.Router.Groups() {
		h.queryGroup(ctx, q, o, o.Limit-len(found), func(e Entry, failed error) bool {
			found, err = append(found, e), failed
			return failed == nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}
