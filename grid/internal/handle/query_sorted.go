package handle

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/spacegrid/spacegrid/grid/internal/keyset"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// maxConsistentSortBytes bounds the result of an iteration that is both sorted and consistent. It is
// sorted in the caller's memory, because a second page would be of another moment.
const maxConsistentSortBytes = 64 << 20

// Ranker adds the entries of a view that match an encoded filter to a ranking.
type Ranker func(ctx context.Context, ranking *space.Ranking, template, condition []byte) error

// QueryPage implements grid.Space.QueryPage for an encoded filter. Unless view is nil, it is read in place
// of the partitions.
func (h *Handle) QueryPage(ctx context.Context, def *space.Definition, template, condition []byte, o QueryOptions, view Ranker) (typed.Page[Entry], error) {
	q, err := h.newSortedQuery(ctx, def, template, condition, o, view)
	if err != nil {
		return typed.Page[Entry]{}, err
	}
	entries, next, err := q.run(ctx)
	return typed.Page[Entry]{Values: typed.EntriesOf(entries), Next: q.Cursor(next)}, err
}

// QuerySorted is Query with an order or a cursor. view may be nil.
func (h *Handle) QuerySorted(ctx context.Context, def *space.Definition, template, condition []byte, o QueryOptions, view Ranker, yield func(Entry, error) bool) {
	q, err := h.newSortedQuery(ctx, def, template, condition, o, view)
	if err != nil {
		yield(Entry{}, err)
		return
	}
	left := math.MaxInt
	if o.Limit > 0 {
		left = o.Limit
	}
	// Pages start small for callers that stop early, and grow because without an index each one is a scan.
	for size := cmp.Or(max(o.Limit, 0), QueryPage); left > 0; size = 4 * q.Sort.Limit {
		if q.Sort.Limit = min(size, left, keyset.MaxLimit); o.Consistent {
			q.Sort.Limit, q.Sort.Bytes = left, maxConsistentSortBytes
		}
		entries, next, err := q.run(ctx)
		if left -= len(entries); o.Consistent && next != nil && left > 0 {
			err = &space.Error{
				Code: space.CodeTooLarge, Detail: fmt.Sprintf("a consistent query sorts at most %d MiB", maxConsistentSortBytes>>20), Hint: "set a limit, or narrow the filter",
			}
		}
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for _, e := range entries {
			if !yield(typed.EntryOf(e), nil) {
				return
			}
		}
		if q.Sort.After = next; next == nil {
			return
		}
	}
}

// sortedQuery reads pages of a query. Every source of entries feeds a space.Ranking, so all have the same
// order and accept each other's cursors.
type sortedQuery struct {
	*keyset.Query
	h                   *Handle
	def                 *space.Definition
	template, condition []byte
	options             QueryOptions
	view                Ranker // nil if the partitions are read
}

func (h *Handle) newSortedQuery(ctx context.Context, def *space.Definition, template, condition []byte, o QueryOptions, view Ranker) (*sortedQuery, error) {
	if o.Consistent && o.Local {
		return nil, ErrConsistentLocal
	}
	if view == nil { // a view must answer without the members
		h.WarnOfNumericText(ctx, def.ID, condition, o.OrderBy)
		h.WarnOfTimeText(ctx, def.ID, template, condition)
	}
	current, _ := h.Router.State().SpaceByID(def.ID)
	query, err := keyset.New(def, current, o.OrderBy, o.After, o.Limit)
	return &sortedQuery{Query: query, h: h, def: def, template: template, condition: condition, options: o, view: view}, err
}

// run returns the page that q.Sort describes, and the position of the next one.
func (q *sortedQuery) run(ctx context.Context) (entries []space.Entry, next []byte, err error) {
	ranking, err := space.NewRanking(q.Sort)
	if err == nil {
		err = q.h.NeedLevel(ctx, space.LevelStructures, "a query with an order or a cursor")
	}
	switch {
	case err != nil:
	case q.options.Consistent:
		err = q.rankSnapshot(ctx, ranking)
	case q.view != nil:
		err = q.view(ctx, ranking, q.template, q.condition)
	case q.options.Archive:
		err = q.rankArchive(ctx, ranking)
	default:
		err = q.rankMemory(ctx, ranking, q.partitions(), q.options.AllowScan, q.h.complete(q.def.ID))
	}
	if err != nil {
		return nil, nil, err
	}
	entries, next = ranking.Page()
	return entries, next, nil
}

// partitions returns those that can hold matches.
func (q *sortedQuery) partitions() []space.PartitionID {
	if p, ok := q.h.Routed(q.def, q.template, q.condition); ok {
		return []space.PartitionID{p}
	}
	all := make([]space.PartitionID, q.h.Partitions())
	for i := range all {
		all[i] = space.PartitionID(i)
	}
	return all
}

// rankMemory lets the members sort. With whole, it falls back to the archive if that still has entries.
func (q *sortedQuery) rankMemory(ctx context.Context, ranking *space.Ranking, partitions []space.PartitionID, allowScan, whole bool) error {
	m, err := q.h.Router.Match(ctx, q.options.level(), rpc.Match{
		Space: q.def.ID, Template: q.template, Predicate: q.condition, Partitions: partitions, AllowScan: allowScan, Whole: whole, Sort: &q.Sort,
	})
	if err == nil && m.Code == space.CodeArchived {
		return q.rankArchive(ctx, ranking)
	}
	for i := range m.Entries {
		ranking.Add(m.Entries[i])
	}
	return cmp.Or(err, q.Err(m.Code, q.template, q.condition))
}

func (q *sortedQuery) rankArchive(ctx context.Context, ranking *space.Ranking) error {
	for _, p := range q.partitions() {
		request := rpc.Browse{Space: q.def.ID, Partition: p, Template: q.template, Predicate: q.condition, Limit: BrowsePage}
		for more := true; more; more = len(request.Behind) > 0 {
			b, err := q.h.Router.Browse(ctx, q.options.level(), request)
			if err := cmp.Or(err, b.Code.Err()); err != nil {
				return err
			}
			if b.InMemory {
				if err := q.rankMemory(ctx, ranking, []space.PartitionID{p}, true, false); err != nil {
					return err
				}
			}
			for i := range b.Entries {
				ranking.Add(detachedEntry(b.Entries[i]))
			}
			request.Behind, request.Since = b.Next, b.Since
		}
	}
	return nil
}

// rankSnapshot starts again with an empty ranking if the snapshot is lost.
func (q *sortedQuery) rankSnapshot(ctx context.Context, ranking *space.Ranking) error {
	scan := snapshot.Query{Space: q.def.ID, Template: q.template, Predicate: q.condition, Archive: q.options.Archive || q.h.complete(q.def.ID)}
	empty := *ranking
	return q.h.WithSnapshot(ctx, []space.ID{q.def.ID}, func(s *GridSnapshot) error {
		*ranking = empty
		for page, err := range s.Held.Scan(ctx, scan, q.h.partitionsFor(q.def, &scan)...) {
			if err != nil {
				return err
			}
			for i := range page {
				ranking.Add(detachedEntry(page[i]))
			}
		}
		return nil
	})
}

// detachedEntry copies the bytes of an entry, so that a ranking does not keep whole answers of a scan alive.
func detachedEntry(e space.Entry) space.Entry {
	e.Key, e.Value = typed.CopyPair(e.Key, e.Value)
	return e
}
