package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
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

func (n *localNode) Browse(ctx context.Context, g GroupID, level Level, q Browse) (Browsed, error) {
	if err := n.refuseSealed(); err != nil {
		return Browsed{}, err
	}
	h := n.replicaOf(g)
	if h == nil {
		return Browsed{}, &NotLeaderError{Group: g}
	}
	l := h.serving()
	if level == Linearizable && l == nil {
		return Browsed{}, h.NotLeader()
	}
	p := h.FSM.Partition(q.Partition)
	if p == nil {
		return Browsed{}, &NotLeaderError{Group: g}
	}
	if l != nil {
		if err := h.ensureDefined(ctx, l, p, q.Space); err != nil {
			return Browsed{}, err
		}
	}
	if level == Local {
		l = nil // read the locally applied state and ignore the leader's clock
	} else if err := h.awaitMatches(ctx, []space.PartitionID{q.Partition}, q.Space, q.Template, q.Predicate); err != nil {
		return Browsed{}, err
	}
	if _, code := p.Get(q.Space, nil); code == space.CodeLoading {
		return Browsed{Code: code}, nil
	}
	f, err := h.n.Cluster.State().NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return Browsed{}, err
	}
	first := q.Since == 0
	if last := p.LastLogged(); first || q.Since > last {
		q.Since = p.StoreSeq(last) // Since exceeds last after a cold start from stores that lacked the latest changes
	}
	b := Browsed{}
	if first {
		b.InMemory, err = h.storeless(ctx, p)
	}
	if err == nil && !b.InMemory {
		b, err = h.archiver.browse(ctx, p, &q)
	}
	if err == nil && !b.InMemory {
		err = h.refresh(ctx, l, p, &q, &f, &b)
	}
	if err == nil {
		err = h.confirm(ctx, l)
	}
	if err == nil && q.Spec != nil && !b.InMemory {
		err = sumPage(&b, q.Spec)
	}
	if err != nil {
		return Browsed{}, err
	}
	return b, nil
}

// storeless reports whether a partition cannot have archived entries: this member has no store, and
// no other store has acknowledged a change of the partition.
func (h *groupReplica) storeless(ctx context.Context, p *group.Hosted) (none bool, err error) {
	if h.n.cfg.Store != nil {
		return false, nil
	}
	err = h.Raft.Inspect(ctx, func() {
		none = !slices.ContainsFunc(p.Status().Watermarks, func(w space.Watermark) bool { return w.Sink == space.StoreSink && w.Seq > 0 })
	})
	if err != nil {
		return false, h.Closing(err)
	}
	return none, nil
}

// browse fetches a page from the first store that has reached q.Since.
func (a *archiver) browse(ctx context.Context, p *group.Hosted, q *Browse) (Browsed, error) {
	var b Browsed
	_, err := a.askStores(ctx, p, func() space.Seq { return q.Since }, func(ctx context.Context, m MemberID) (at space.Position, err error) {
		b, at, err = a.member.browse(ctx, m, q)
		return at, err
	})
	b.Since = q.Since
	return b, err
}

// refresh updates a page from a store with the entries in memory. If l is not nil, entries that have
// expired by its clock are removed through the log first, as in read.
func (h *groupReplica) refresh(ctx context.Context, l *leadership, p *group.Hosted, q *Browse, f *space.Filter, b *Browsed) error {
	for ticked := false; ; ticked = true {
		err := h.Raft.Inspect(ctx, func() { b.Entries, b.Code = p.Refresh(b.Entries, q.Space, f) })
		if err != nil {
			return h.Closing(err)
		}
		if l == nil || ticked || !anyPast(b.Entries, l.Now(q.Partition)) {
			return nil
		}
		if err := l.Tick(ctx, q.Partition); err != nil {
			return err
		}
	}
}

// browse scans one page of a member's store.
func (n *localNode) browse(ctx context.Context, m MemberID, q *Browse) (Browsed, space.Position, error) {
	if m != n.ID {
		bare := *q
		bare.Spec = nil // the requester must refresh the entries before it aggregates them
		b, err := n.Call(ctx, m, rpc.CallBrowseStore, rpc.EncodeBrowse(0, Local, &bare))
		if err != nil {
			return Browsed{}, space.Position{}, err
		}
		p := wire.NewParser(b)
		at := rpc.ParsePosition(p)
		found, err := rpc.ParseBrowsed(b[len(b)-p.Len():])
		return found, at, rpc.Damaged(err)
	}
	archive := n.ext.archive
	if archive == nil {
		return Browsed{}, space.Position{}, fmt.Errorf("%w: member %s keeps no archive", ErrUnavailable, n.ID)
	}
	f, err := n.Cluster.State().NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return Browsed{}, space.Position{}, err
	}
	page := browsePage{filter: &f, limit: min(q.Limit, rpc.MaxMatched)}
	at, err := archive.Browse(ctx, q.Partition, q.Space, q.Behind, q.Since, page.take)
	return page.Browsed, at, err
}

// answerBrowse serves another member's browse request.
func (n *localNode) answerBrowse(ctx context.Context, body []byte) ([]byte, error) {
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
	Browsed
	filter *space.Filter
	limit  int

	last              []byte // the last key scanned
	looked            int    // entries scanned
	lookedBytes, size int
}

// take scans one entry. It returns false if the page was already full.
func (b *browsePage) take(e *space.Entry) bool {
	if len(b.Entries) >= b.limit || b.size >= maxFoundBytes || b.looked >= browseLook || b.lookedBytes >= browseBytes {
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

// sumPage replaces the entries of a page with their partial aggregate.
func sumPage(b *Browsed, s *aggregate.Spec) error {
	part, err := aggregate.New(s)
	if err != nil {
		return err
	}
	for i := range b.Entries {
		if err := part.Add(b.Entries[i].Key, fieldsOf(&b.Entries[i])); err != nil {
			return err
		}
	}
	b.Entries, b.Partial = nil, part.Append(nil)
	return nil
}
