package snapshot

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// An OpElements names structures by Keys, and by the order numbers of their entries in Tickets. Limit is the number
// of elements to skip in the first. The reply has in Partial a page for each of some leading ones, as the result of a
// structure.Dump. Only the last page may be cut.

// AppendElements adds the next page to the reply to an OpElements.
func (r *Reply) AppendElements(page *structure.Result) {
	r.Partial = wire.AppendBytes(r.Partial, page.Append(nil))
}

// Expand passes on a page that Scan has yielded. It calls entry for each entry, and after the entry of a structure
// elements for each page of its elements, of about 2 MiB at most. It stops at the first error, which it returns.
func (s *Snapshot) Expand(
	ctx context.Context, id space.ID, page []space.Entry, entry func(*space.Entry) error, elements func(*space.Entry, []structure.Element) error,
) error {
	var fetched []structure.Result // for the next structures
	for i := range page {
		e := &page[i]
		err := entry(e)
		for skip, more := 0, e.Kind.IsStructure(); more && err == nil; fetched = fetched[1:] {
			if len(fetched) == 0 {
				if fetched, err = s.fetchElements(ctx, id, page[i:], skip); err != nil {
					return err
				}
			}
			skip, more, err = skip+len(fetched[0].Elements), fetched[0].More, elements(e, fetched[0].Elements)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetchElements returns pages for at least the first of the structures among entries of one holder.
func (s *Snapshot) fetchElements(ctx context.Context, id space.ID, entries []space.Entry, skip int) ([]structure.Result, error) {
	q := Request{Op: OpElements, Query: Query{Limit: skip}}
	for i := 0; i < len(entries) && len(q.Keys) < min(MaxKeys, maxTakers); i++ {
		if e := &entries[i]; e.Kind.IsStructure() {
			q.Keys, q.Tickets = append(q.Keys, Key{id, e.Key}), append(q.Tickets, e.Order)
		}
	}
	p := s.c.Cluster.PartitionOf(id, entries[0].Key)
	at := slices.IndexFunc(s.holders, func(h Holder) bool { return slices.Contains(h.Partitions, p) })
	if at < 0 {
		return nil, errIncomplete
	}
	r, err := s.ask(ctx, s.holders[at].Member, q)
	if err != nil {
		return nil, err
	}
	var pages []structure.Result
	for in := wire.NewParser(r.Partial); in.Len() > 0 || len(pages) == 0; {
		page, err := structure.DecodeResult(in.Bytes(maxBlobBytes))
		if err != nil || in.Err() != nil {
			return nil, errIncomplete
		}
		pages = append(pages, page)
	}
	return pages, nil
}
