package handle

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// QueryPage is how many entries a query fetches at a time.
const QueryPage = 256

// QueryOptions modify a query.
type QueryOptions struct {
	Limit     int  // maximum number of entries; 0 means all
	AllowScan bool // scan any number of entries if no index applies
	// Local reads from the nearest replica, which may be stale.
	Local bool
	// Archive includes the archived entries of a space with a memory limit (those evicted to disk).
	// Without it, a query sees only the entries in memory. Once a space's limit is removed, a query
	// sees all entries without this option, even while they are being loaded back.
	//
	// An archive query scans all entries in the members' stores, regardless of indexes, and yields
	// each partition's entries in key order. It is not a point-in-time read: writes from before the
	// query are visible, and concurrent changes may or may not be. An entry that exists and matches
	// throughout is yielded exactly once, and no key is yielded twice.
	// With Consistent, it is a point-in-time read.
	Archive bool
	// Consistent reads a snapshot of all partitions at one moment, which includes every write that was
	// acknowledged before the query. Without it, each page is read at its own moment, and a query may
	// see part of a transaction across partitions.
	//
	// Taking the snapshot delays all writers by one network round trip. Reading it delays none, so
	// AllowScan is not needed. If a member that holds a part of it fails after the first entry was
	// yielded, the query ends with ErrUnavailable. Consistent excludes Local and needs
	// [space.LevelSnapshots]; otherwise the error is ErrInvalid.
	Consistent bool
	// OrderBy sorts the entries by a field, given as its stored name or a path with dots. A leading minus
	// sign sorts in descending order. Entries that lack the field are left out. See grid.Space.QueryPage.
	OrderBy string
	// After continues a query after the page whose cursor Next it is.
	After string
}

func (o *QueryOptions) level() rpc.Level {
	if o.Local {
		return rpc.Local
	}
	return rpc.Linearizable
}

// Query yields the entries that match an encoded filter. An error ends the iteration.
func (h *Handle) Query(ctx context.Context, def *space.Definition, template, condition []byte, o QueryOptions, yield func(Entry, error) bool) {
	if err := h.NeedLevelFor(ctx, condition); err != nil {
		yield(Entry{}, err)
		return
	}
	if o.OrderBy != "" || o.After != "" {
		h.QuerySorted(ctx, def, template, condition, o, nil, yield)
		return
	}
	h.WarnOfNumericText(ctx, def.ID, condition, declared.NumberPaths(template)...)
	h.WarnOfTimeText(ctx, def.ID, template, condition)
	if o.Consistent {
		h.querySnapshot(ctx, def, snapshot.Query{Template: template, Predicate: condition}, o, yield)
		return
	}
	if o.Archive {
		h.browse(ctx, rpc.Browse{Space: def.ID, Template: template, Predicate: condition}, o, yield)
		return
	}
	q := rpc.Match{Space: def.ID, Template: template, Predicate: condition, AllowScan: o.AllowScan, Whole: h.complete(def.ID)}
	left := o.Limit
	groups := h.Router.Groups()
	if p, ok := h.Routed(def, template, condition); ok {
		groups = [][]space.PartitionID{{p}}
	}
	for _, partitions := range groups {
		if len(partitions) == 0 {
			continue
		}
		q.Partitions, q.From = partitions, 0
		n, more := h.queryGroup(ctx, q, o, left, yield)
		if !more {
			return
		}
		if o.Limit > 0 {
			if left -= n; left <= 0 {
				return
			}
		}
	}
}

// queryGroup yields the matches in one group's partitions, a page at a time. It returns their
// number and whether to continue.
func (h *Handle) queryGroup(ctx context.Context, q rpc.Match, o QueryOptions, limit int, yield func(Entry, error) bool) (int, bool) {
	n := 0
	for len(q.Partitions) > 0 {
		q.Limit = QueryPage
		if o.Limit > 0 {
			q.Limit = min(q.Limit, limit-n)
		}
		if q.Limit == 0 {
			break
		}
		m, err := h.Router.Match(ctx, o.level(), q)
		archived := m.Code == space.CodeArchived && m.Next == 0 // otherwise some of it was yielded
		if err == nil && !archived {
			err = m.Code.Err()
		}
		if err != nil {
			yield(Entry{}, err)
			return n, false
		}
		for _, e := range m.Entries {
			n++
			if !yield(typed.EntryOf(e), nil) {
				return n, false
			}
		}
		q.Partitions, q.From = q.Partitions[m.Done:], m.Next
		if archived && (o.Limit == 0 || n < limit) {
			b := rpc.Browse{Space: q.Space, Partition: q.Partitions[0], Template: q.Template, Predicate: q.Predicate}
			found, more := h.browsePartition(ctx, b, o, limit-n, yield)
			if n += found; !more {
				return n, false
			}
			q.Partitions = q.Partitions[1:]
		}
	}
	return n, true
}

// NeedLevelFor rejects an encoded condition that some members may not be able to decode.
func (h *Handle) NeedLevelFor(ctx context.Context, condition []byte) error {
	if private.Predicate.HasCasts(condition) {
		return h.NeedLevel(ctx, space.LevelColumns, "a cast of a column")
	}
	if predicate.HasDecimals(condition) {
		return h.NeedLevel(ctx, space.LevelDecimal, "a comparison of decimals")
	}
	if !predicate.Extended(condition) {
		return nil
	}
	return h.NeedLevel(ctx, space.LevelStructures, "a condition with a pattern or any()")
}
