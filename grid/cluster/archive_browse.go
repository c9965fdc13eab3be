package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// A store has every entry of its partitions, wherever else they are. So whoever wants to
// see the archive too goes through a store alone, in the order of keys: what is archived
// or brought back meanwhile is neither missed nor met twice. The store must have come as
// far as the partition had when the first page was asked for, and what it gives is
// compared with what is in memory.

const (
	// browseLook and browseBytes bound what one page looks at, in entries and in bytes
	// of keys and values: some tens of milliseconds.
	browseLook  = 1 << 16
	browseBytes = 16 << 20
)

// Browse implements Service.
func (n *Node) Browse(ctx context.Context, g GroupID, level Level, q Browse) (Browsed, error) {
	h := n.replicaOf(g)
	if h == nil {
		return Browsed{}, &NotLeaderError{Group: g}
	}
	l := h.serving()
	if level == Linearizable && l == nil {
		return Browsed{}, h.notLeader()
	}
	p := h.fsm.partition(q.Partition)
	if p == nil {
		return Browsed{}, &NotLeaderError{Group: g}
	}
	if l != nil {
		if err := h.ensureDefined(ctx, l, p, q.Space); err != nil {
			return Browsed{}, err
		}
	}
	if level == Local {
		l = nil // what is applied here, whatever the leader's clock says
	}
	f, err := space.NewFilter(q.Template, q.Predicate)
	if err != nil {
		return Browsed{}, err
	}
	first := q.Since == 0
	if last := p.lastLogged(); first || q.Since > last {
		q.Since = p.storeSeq(last) // the latter after a start from stores that lacked the end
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

// storeless reports whether nothing of a partition can be in the archive: this member has
// no store, and nobody else's has ever had a change of it.
func (h *groupReplica) storeless(ctx context.Context, p *hostedPartition) (none bool, err error) {
	if h.n.cfg.Store != nil {
		return false, nil
	}
	err = h.group.Inspect(ctx, func() {
		none = !slices.ContainsFunc(p.Status().Watermarks, func(w space.Watermark) bool { return w.Sink == space.StoreSink && w.Seq > 0 })
	})
	if err != nil {
		return false, h.closing(err)
	}
	return none, nil
}

// browse has a page from the first store that has come far enough.
func (a *archiver) browse(ctx context.Context, p *hostedPartition, q *Browse) (Browsed, error) {
	var b Browsed
	_, err := a.askStores(ctx, p, func() space.Seq { return q.Since }, func(ctx context.Context, m MemberID) (at space.Position, err error) {
		b, at, err = a.member.browse(ctx, m, q)
		return at, err
	})
	b.Since = q.Since
	return b, err
}

// refresh compares what a store had with what is in memory. An entry that is there
// though its lease has ended by the clock of leadership l, if there is one, is removed
// first, as in read.
func (h *groupReplica) refresh(ctx context.Context, l *leadership, p *hostedPartition, q *Browse, f *space.Filter, b *Browsed) error {
	for ticked := false; ; ticked = true {
		err := h.group.Inspect(ctx, func() { b.Entries, b.Code = p.Refresh(b.Entries, q.Space, f) })
		if err != nil {
			return h.closing(err)
		}
		if l == nil || ticked || !anyPast(b.Entries, l.now(q.Partition)) {
			return nil
		}
		if err := h.tick(ctx, l, q.Partition); err != nil {
			return err
		}
	}
}

// browse looks through a member's store.
func (n *Node) browse(ctx context.Context, m MemberID, q *Browse) (Browsed, space.Position, error) {
	if m != n.name {
		bare := *q
		bare.Spec = nil // whoever asks has to compare the entries first
		b, err := n.call(ctx, m, rpc.CallBrowseStore, rpc.EncodeBrowse(0, Local, &bare))
		if err != nil {
			return Browsed{}, space.Position{}, err
		}
		p := wire.NewParser(b)
		at := rpc.ParsePosition(p)
		found, err := rpc.ParseBrowsed(b[len(b)-p.Len():])
		return found, at, rpc.Damaged(err)
	}
	archive, ok := n.cfg.Store.(Archive)
	if !ok {
		return Browsed{}, space.Position{}, fmt.Errorf("%w: member %s keeps no archive", ErrUnavailable, n.name)
	}
	f, err := space.NewFilter(q.Template, q.Predicate)
	if err != nil {
		return Browsed{}, space.Position{}, err
	}
	page := browsePage{filter: &f, limit: min(q.Limit, rpc.MaxMatched)}
	at, err := archive.Browse(ctx, q.Partition, q.Space, q.Behind, q.Since, page.take)
	return page.Browsed, at, err
}

// answerBrowse answers another member.
func (n *Node) answerBrowse(ctx context.Context, body []byte) ([]byte, error) {
	_, _, q, err := rpc.ParseBrowse(body)
	if err != nil {
		return nil, rpc.Malformed(err)
	}
	b, at, err := n.browse(ctx, n.name, &q)
	if err != nil {
		return nil, err
	}
	return rpc.AppendBrowsed(rpc.AppendPosition(nil, at), &b), nil
}

// browsePage gathers what passes a filter, within the bounds of one answer.
type browsePage struct {
	Browsed
	filter *space.Filter
	limit  int

	last              []byte // key
	looked            int    // entries
	lookedBytes, size int
}

// take takes in one entry, false if the page was full before.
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

// sumPage puts what the entries amount to in their place.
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
