package capacity

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A store has every entry of its partitions, whether archived or in memory. A query that includes the
// archive therefore scans only a store, in key order, so an entry that is evicted or loaded meanwhile
// is neither missed nor returned twice. The store must have reached the partition's position at the
// time of the first page. Each page is then checked against the entries in memory.

const (
	// browseLook and browseBytes limit what one page scans, in entries and in bytes of keys and
	// values. That takes some tens of milliseconds.
	browseLook  = 1 << 16
	browseBytes = 16 << 20
)

// Browse fetches a page from the first store that has reached q.Since, and returns that store's position.
func (a *Archiver) Browse(ctx context.Context, p *group.Hosted, q *rpc.Browse) (rpc.Browsed, space.Seq, error) {
	var b rpc.Browsed
	stored, err := a.askStores(ctx, p, func() space.Seq { return q.Since }, func(ctx context.Context, m control.MemberID) (at space.Position, err error) {
		b, at, err = a.member.browse(ctx, m, q)
		return at, err
	})
	b.Since = q.Since
	return b, stored, err
}

// browse scans one page of a member's store.
func (n *Manager) browse(ctx context.Context, m control.MemberID, q *rpc.Browse) (rpc.Browsed, space.Position, error) {
	if m != n.ID {
		bare := *q
		bare.Spec = nil // the requester must refresh the entries before it aggregates them
		b, err := n.Call(ctx, m, rpc.CallBrowseStore, rpc.EncodeBrowse(0, rpc.Local, &bare))
		if err != nil {
			return rpc.Browsed{}, space.Position{}, err
		}
		p := wire.NewParser(b)
		at := rpc.ParsePosition(p)
		found, err := rpc.ParseBrowsed(b[len(b)-p.Len():])
		return found, at, rpc.Damaged(err)
	}
	archive := n.cfg.Archive
	if archive == nil {
		return rpc.Browsed{}, space.Position{}, fmt.Errorf("%w: member %s keeps no archive", rpc.ErrUnavailable, n.ID)
	}
	f, err := n.Cluster.State().NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return rpc.Browsed{}, space.Position{}, err
	}
	page := browsePage{filter: &f, limit: min(q.Limit, rpc.MaxMatched)}
	at, err := archive.Browse(ctx, q.Partition, q.Space, q.Behind, q.Since, page.take)
	return page.Browsed, at, err
}

// answerBrowse serves another member's browse request.
func (n *Manager) answerBrowse(ctx context.Context, body []byte) ([]byte, error) {
	_, _, q, err := rpc.ParseBrowse(body)
	if err != nil {
		return nil, rpc.Malformed(err)
	}
	b, at, err := n.browse(ctx, n.ID, &q)
	if err != nil {
		return nil, err
	}
	return rpc.AppendBrowsed(rpc.AppendPosition(nil, at), &b), nil
}

// browsePage collects the entries that pass a filter, up to the limits of one response.
type browsePage struct {
	rpc.Browsed
	filter *space.Filter
	limit  int

	last              []byte // the last key scanned
	looked            int    // entries scanned
	lookedBytes, size int
}

// take scans one entry. It returns false if the page was already full.
func (b *browsePage) take(e *space.Entry) bool {
	if len(b.Entries) >= b.limit || b.size >= group.MaxFoundBytes || b.looked >= browseLook || b.lookedBytes >= browseBytes {
		b.Next = b.last
		return false
	}
	n := len(e.Key) + len(e.Value)
	b.looked++
	b.lookedBytes += n
	b.last = append(b.last[:0], e.Key...)
	if b.filter.Matches(e.Kind, e.Value) {
		b.size += n
		own := *e
		own.Key, own.Value = append([]byte(nil), e.Key...), append([]byte(nil), e.Value...)
		b.Entries = append(b.Entries, own)
	}
	return true
}
