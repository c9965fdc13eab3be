package guard

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// sieve returns what picks the entries of a search for a caller who may read some keys of a
// space, and nil for one who may read all. The filter is applied here, behind the prefixes: in the
// partition, its cost and its cursors would tell what hidden entries contain.
func (c caller) sieve(ctx context.Context, id space.ID, template, predicate []byte) (func(*space.Entry) bool, error) {
	if err := c.meet(ctx, id); err != nil {
		return nil, err
	}
	check := c.checker()
	name, err := check.Space(id)
	if err == nil {
		err = c.Check(access.Need{Right: access.Read, Name: name, Some: true})
	}
	rules := c.Pass().Rules
	if err != nil || rules.Whole(name) >= access.Read {
		return nil, err
	}
	asked := space.Command{Ops: []space.Op{{Code: space.OpReadMatch, Template: template, Predicate: predicate}}}
	if err := asked.Validate(); err != nil {
		return nil, err
	}
	filter, err := c.g.State().NewFilter(id, template, predicate)
	return func(e *space.Entry) bool {
		return rules.Allow(access.Need{Right: access.Read, Name: name, Key: e.Key}) && filter.Matches(e.Kind, e.Value)
	}, err
}

// maxPageBytes bounds keys and values of a page, but for its last entry.
const maxPageBytes = 4 << 20

// page gathers the entries of one answer. It ends at an entry that the caller sees, never at a
// hidden one.
type page struct {
	entries []space.Entry
	bytes   int
}

func (p *page) add(e *space.Entry, limit int) (full bool) {
	p.entries, p.bytes = append(p.entries, *e), p.bytes+len(e.Key)+len(e.Value)
	return len(p.entries) >= min(limit, rpc.MaxMatched) || p.bytes >= maxPageBytes
}

func (c caller) match(ctx context.Context, q rpc.Match, ask func(rpc.Match) (rpc.Matched, error)) (out rpc.Matched, err error) {
	picks, err := c.sieve(ctx, q.Space, q.Template, q.Predicate)
	switch {
	case err != nil:
		return out, err
	case picks == nil:
		return ask(q)
	case q.Sort != nil:
		return matchSorted(q, picks, ask)
	}
	var found page
	for out.Next = q.From; out.Done < len(q.Partitions) && out.Code == space.OK; {
		// One partition at a time, so that it is known where the page ends.
		m, err := ask(rpc.Match{
			Space: q.Space, Partitions: q.Partitions[out.Done:][:1], From: out.Next, Limit: rpc.MaxMatched, AllowScan: true, Whole: q.Whole,
		})
		if err != nil {
			return rpc.Matched{}, err
		}
		if len(out.Seqs) == out.Done {
			out.Seqs = append(out.Seqs, m.Seqs...)
		}
		for i := range m.Entries {
			if e := &m.Entries[i]; picks(e) && found.add(e, q.Limit) {
				out.Entries, out.Next = found.entries, e.Order+1
				return out, nil
			}
		}
		out.Code, out.Done, out.Next = m.Code, out.Done+m.Done, m.Next
	}
	out.Entries = found.entries
	return out, nil
}

// matchSorted ranks the entries that picks accepts. It reads all entries without a filter, as match does.
func matchSorted(q rpc.Match, picks func(*space.Entry) bool, ask func(rpc.Match) (rpc.Matched, error)) (rpc.Matched, error) {
	ranking, err := space.NewRanking(*q.Sort)
	if err != nil {
		return rpc.Matched{}, err
	}
	for done, from := 0, uint64(0); done < len(q.Partitions); {
		m, err := ask(rpc.Match{Space: q.Space, Partitions: q.Partitions[done:][:1], From: from, Limit: rpc.MaxMatched, AllowScan: true, Whole: q.Whole})
		if err != nil || m.Code != space.OK {
			return rpc.Matched{Code: m.Code}, err
		}
		for i := range m.Entries {
			if picks(&m.Entries[i]) {
				ranking.Add(m.Entries[i])
			}
		}
		done, from = done+m.Done, m.Next
	}
	return rpc.Matched{Entries: ranking.Entries(), Done: len(q.Partitions)}, nil
}

func (c caller) browse(ctx context.Context, q rpc.Browse, ask func(rpc.Browse) (rpc.Browsed, error)) (rpc.Browsed, error) {
	picks, err := c.sieve(ctx, q.Space, q.Template, q.Predicate)
	if err == nil && q.Spec != nil {
		picks, err = nil, c.whole(ctx, access.Read, q.Space)
	}
	switch {
	case err != nil:
		return rpc.Browsed{}, err
	case picks == nil:
		return ask(q)
	}
	var found page
	for {
		b, err := ask(rpc.Browse{Space: q.Space, Partition: q.Partition, Behind: q.Behind, Since: q.Since, Limit: rpc.MaxMatched})
		if err != nil || b.Code != space.OK || b.InMemory {
			return rpc.Browsed{Code: b.Code, InMemory: b.InMemory}, err
		}
		for i := range b.Entries {
			if e := &b.Entries[i]; picks(e) && found.add(e, q.Limit) {
				return rpc.Browsed{Entries: found.entries, Next: e.Key, Since: b.Since}, nil
			}
		}
		if q.Behind, q.Since = b.Next, b.Since; len(b.Next) == 0 {
			return rpc.Browsed{Entries: found.entries, Since: b.Since}, nil
		}
	}
}
