package cluster

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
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
		b, _, err = h.archiver.Browse(ctx, p, &q)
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

// sumPage replaces the entries of a page with their partial aggregate.
func sumPage(b *Browsed, s *aggregate.Spec) error {
	part, err := aggregate.New(s)
	if err != nil {
		return err
	}
	for i := range b.Entries {
		if err := part.Add(b.Entries[i].Key, group.FieldsOf(&b.Entries[i])); err != nil {
			return err
		}
	}
	b.Entries, b.Partial = nil, part.Append(nil)
	return nil
}
