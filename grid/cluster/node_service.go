package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/follow"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

var _ Service = (*localNode)(nil)

func (n *localNode) State(context.Context) (*State, error) { return n.Cluster.State(), nil }

func (n *localNode) AgreedState(ctx context.Context) (*State, error) {
	if err := n.Agree(ctx); err != nil {
		return nil, err
	}
	return n.Cluster.State(), nil
}

// leading returns the local replica of a group and its leadership, or an error if this member is
// not the serving leader.
func (n *localNode) leading(g GroupID) (*groupReplica, *leadership, error) {
	h := n.replicaOf(g)
	if h == nil {
		return nil, nil, &NotLeaderError{Group: g}
	}
	l := h.serving()
	if l == nil {
		return nil, nil, h.NotLeader()
	}
	return h, l, nil
}

func (n *localNode) Hello(_ context.Context, g GroupID) ([]Greeting, error) {
	h, l, err := n.leading(g)
	if err != nil {
		return nil, err
	}
	var gs []Greeting
	// Include partitions that are being moved. Clients build commands for them now, and retry until
	// the partition serves again.
	greet := func(p *group.Frozen) {
		if p != nil {
			gs = append(gs, Greeting{Partition: p.ID(), History: p.History(), Clock: p.StoppedAt})
		}
	}
	greet(h.FSM.Sealed())
	for _, p := range group.SortedPartitions(h.FSM.All()) {
		gs = append(gs, Greeting{Partition: p.ID(), History: p.History(), Clock: l.Now(p.ID())})
	}
	if p := h.FSM.Frozen(); p != nil && h.Current(p.ID()) != nil {
		greet(p)
	}
	return gs, nil
}

func (n *localNode) Await(ctx context.Context, g GroupID) error {
	timer := time.NewTimer(rpc.WaitSlice)
	defer timer.Stop()
	for {
		changed := n.Roles.Changed()
		h := n.replicaOf(g)
		switch {
		case h == nil:
			return &NotLeaderError{Group: g}
		case h.serving() != nil:
			return nil
		}
		select {
		case <-changed:
		case <-timer.C:
			return h.NotLeader()
		case <-h.Ctx.Done():
			return &NotLeaderError{Group: g}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (n *localNode) Read(ctx context.Context, g GroupID, level Level, gets []Get) ([]Found, error) {
	if err := n.refuseSealed(); err != nil {
		return nil, err
	}
	found, err := n.readAt(ctx, g, level, gets)
	for i, get := range gets[:len(found)] {
		n.monitor.Usage.Read(get.Space, get.Key)
		n.capacity.Evictor.NoteRead(g, &get, &found[i])
	}
	if err := n.rejectMisdirected(g, gets, found); err != nil {
		return nil, err
	}
	return found, err
}

func (n *localNode) readAt(ctx context.Context, g GroupID, level Level, gets []Get) ([]Found, error) {
	if level == Local {
		return n.readLocal(ctx, g, gets)
	}
	h, l, err := n.leading(g)
	if err != nil {
		if _, _, loading := n.loading(g); loading {
			return n.readLoading(ctx, g, gets)
		}
		return nil, err
	}
	if level != rpc.Tentative {
		if gets, err = h.awaitKeys(ctx, gets); err != nil {
			return nil, err
		}
	}
	if len(gets) >= group.PrefetchLeast {
		h.FSM.Prefetch(gets)
	}
	if len(gets) > 1 && len(n.Cluster.State().Readers) > 0 { // so that their misses share a query
		if err := h.archiver.LoadRows(ctx, l.Leadership, gets); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	found, err := readSome(gets, func(get *Get, found *Found) error {
		if get.Observe {
			return h.readObserved(ctx, l, get, found, began)
		}
		if p := h.FSM.Partition(get.Partition); p != nil && len(gets) > 1 {
			p.AwaitInstall(p.Observe(nil).Installs) // the read before may have seen a command that began after the barrier
		}
		if get.Query != nil {
			return h.readQueried(ctx, l, get, found)
		}
		return h.read(ctx, l, get, found)
	})
	if err != nil {
		return nil, err
	}
	if err := h.FoundLogged(ctx, gets, found); err != nil {
		return nil, err
	}
	if level == rpc.Tentative {
		return found, nil
	}
	if err := l.ConfirmLead(ctx); err != nil {
		return nil, err
	}
	return found, nil
}

func (n *localNode) readLocal(ctx context.Context, g GroupID, gets []Get) ([]Found, error) {
	h := n.replicaOf(g)
	if h == nil {
		return nil, &NotLeaderError{Group: g}
	}
	found, err := readSome(gets, func(get *Get, found *Found) error {
		p := h.FSM.Partition(get.Partition)
		if p == nil {
			return &NotLeaderError{Group: g}
		}
		if found.Entry, found.Code = p.Get(get.Space, get.Key); found.Code == space.CodeArchived {
			return h.archiver.ReadArchived(ctx, p, get, found)
		}
		if get.Query != nil {
			return h.answerQuery(ctx, p, get, found)
		}
		return nil
	})
	if err == nil {
		err = h.FoundLogged(ctx, gets, found)
	}
	if err != nil {
		return nil, err
	}
	return found, nil
}

// peek is the fast path of readLocal, for an entry that is in memory or known to be absent. It
// reports whether found is usable.
func (n *localNode) peek(g GroupID, get *Get, found *Found) bool {
	h := n.replicaOf(g)
	if h == nil || n.refuseSealed() != nil {
		return false
	}
	p := h.FSM.Partition(get.Partition)
	if p == nil {
		return false
	}
	found.Entry, found.Code = p.Get(get.Space, get.Key)
	n.monitor.Usage.Read(get.Space, get.Key)
	n.capacity.Evictor.NoteRead(g, get, found)
	absent := found.Code == space.CodeNotFound && belongs(n.Cluster.State(), p, get)
	return (found.Code == space.OK || absent) && p.Logged(found) && (get.Query == nil || answerAtOnce(p, get, found))
}

// readSome looks up as many of the gets as fit in one response, and at least one.
func readSome(gets []Get, read func(*Get, *Found) error) ([]Found, error) {
	found := make([]Found, len(gets))
	size := 0
	for i := range gets {
		if size >= group.MaxFoundBytes {
			return found[:i], nil
		}
		if err := read(&gets[i], &found[i]); err != nil {
			return nil, err
		}
		size += len(found[i].Entry.Key) + len(found[i].Entry.Value) + found[i].Answer.Bytes()
	}
	return found, nil
}

// read looks up an entry. If its lease has expired, the expiry is committed first, so that no later
// read can see the entry again.
func (h *groupReplica) read(ctx context.Context, l *leadership, get *Get, found *Found) error {
	p := h.FSM.Partition(get.Partition)
	if p == nil {
		return &NotLeaderError{Group: h.ID}
	}
	if get.Settled {
		changes := false
		if err := h.Inspect(ctx, func() { changes = p.AboutToChange(get.Space, get.Key) }); err != nil {
			return err
		}
		if changes {
			found.Code = space.CodeLocked
			return nil
		}
	}
	found.Entry, found.Code = p.Get(get.Space, get.Key)
	if found.Code == space.CodeNoSpace {
		if err := h.ensureDefined(ctx, l, p, get.Space); err != nil {
			return err
		}
		found.Entry, found.Code = p.Get(get.Space, get.Key)
	}
	switch {
	case found.Code == space.CodeArchived:
		if err := h.archiver.ReadArchived(ctx, p, get, found); err != nil {
			return err
		}
	case p.Archives():
		h.archiver.NoteHit(get)
	}
	// An entry without a lease does not need a clock reading.
	for found.Code == space.OK && found.Entry.Deadline != space.Never && past(&found.Entry, l.Now(get.Partition)) {
		if err := l.Tick(ctx, get.Partition); err != nil {
			return err
		}
		found.Entry, found.Code = p.Get(get.Space, get.Key)
		if found.Code == space.CodeArchived {
			if err := h.archiver.ReadArchived(ctx, p, get, found); err != nil {
				return err
			}
		}
		if found.Code == space.OK && past(&found.Entry, l.Now(get.Partition)) {
			locked := false
			if err := h.Inspect(ctx, func() { locked = p.Locked(get.Space, get.Key) }); err != nil {
				return err
			}
			if locked {
				break // its expiry waits for the outcome of a transaction
			}
		}
	}
	if found.Code != space.OK {
		found.Entry = space.Entry{}
	}
	return nil
}

// past reports whether an entry's lease has expired.
func past(e *space.Entry, now space.Time) bool { return e.Deadline != space.Never && e.Deadline <= now }

// anyPast reports whether the lease of any of the entries has expired.
func anyPast(es []space.Entry, now space.Time) bool {
	return slices.ContainsFunc(es, func(e space.Entry) bool { return past(&e, now) })
}

// confirm waits until the state that was just read is in the log. Unless l is nil, it also verifies
// that the read was not stale.
func (h *groupReplica) confirm(ctx context.Context, l *leadership) error {
	if err := h.Logged(ctx); err != nil || l == nil {
		return err
	}
	return l.ConfirmLead(ctx)
}

func (n *localNode) Match(ctx context.Context, g GroupID, level Level, q Match) (Matched, error) {
	if err := n.refuseSealed(); err != nil {
		return Matched{}, err
	}
	h := n.replicaOf(g)
	if h == nil {
		return Matched{}, &NotLeaderError{Group: g}
	}
	l := h.serving()
	if level == Linearizable && l == nil {
		return Matched{}, h.NotLeader()
	}
	if m, ok := h.matchInGroup(ctx, l, &q); ok {
		return m, nil
	}
	for _, id := range q.Partitions {
		p := h.FSM.Partition(id)
		if p == nil {
			return Matched{}, &NotLeaderError{Group: g}
		}
		if l != nil {
			if err := h.ensureDefined(ctx, l, p, q.Space); err != nil {
				return Matched{}, err
			}
		}
		if err := h.checkPredicateLevel(p, q.Predicate); err != nil {
			return Matched{}, err
		}
	}
	if level == Local {
		l = nil // read the locally applied state, ignoring the leader's clock
	} else if err := h.awaitMatches(ctx, q.Partitions, q.Space, q.Template, q.Predicate); err != nil {
		return Matched{}, err
	}
	n.monitor.Usage.Read(q.Space, nil)
	if q.Sort != nil {
		return h.matchSorted(ctx, l, &q)
	}
	m := Matched{Next: q.From}
	room, pacer := group.MaxFoundBytes, newSearchPacer(n.monitor.Admission, &q)
	defer pacer.slice.End()
	for i := 0; i < len(q.Partitions) && len(m.Entries) < min(q.Limit, rpc.MaxMatched) && room > 0; i++ {
		if err := pacer.step(ctx); err != nil {
			return Matched{}, err
		}
		had := len(m.Entries)
		more, err := h.match(ctx, l, &q, q.Partitions[i], room, &m)
		if err != nil {
			return Matched{}, err
		}
		if m.Code != space.OK || more {
			break
		}
		for j := range m.Entries[had:] {
			room -= len(m.Entries[had+j].Key) + len(m.Entries[had+j].Value)
		}
		m.Done, m.Next = i+1, 0
	}
	pacer.slice.End()
	if err := h.confirm(ctx, l); err != nil {
		return Matched{}, err
	}
	return m, nil
}

// match searches one partition until it has enough entries or room bytes, and reports whether it
// stopped early. If l is not nil and a result has expired by the leader's clock, it commits the
// expiry as read does, and searches again.
func (h *groupReplica) match(ctx context.Context, l *leadership, q *Match, id space.PartitionID, room int, m *Matched) (more bool, err error) {
	want := min(q.Limit, rpc.MaxMatched) - len(m.Entries)
	var found []space.Entry
	var seq space.Seq
	search := func() error {
		gone := false
		err := h.Raft.Inspect(ctx, func() {
			p := h.FSM.Partition(id)
			if p == nil {
				gone = true
				return
			}
			seq = p.Changelog().Last()
			if q.Whole && p.ArchivesSpace(q.Space) {
				found, more, m.Code = nil, false, space.CodeArchived
				return
			}
			found, more, m.Code = p.Match(nil, q.Space, q.Template, q.Predicate, m.Next, want, room, q.AllowScan)
		})
		if err != nil || gone {
			return fmt.Errorf("%w: the replica of group %d is closing", ErrUnavailable, h.ID)
		}
		return nil
	}
	if err := search(); err != nil {
		return false, err
	}
	if l != nil {
		if anyPast(found, l.Now(id)) {
			if err := l.Tick(ctx, id); err != nil {
				return false, err
			}
			if err := search(); err != nil {
				return false, err
			}
		}
	}
	if more {
		m.Next = found[len(found)-1].Order + 1
	}
	m.Entries = append(m.Entries, found...)
	m.Seqs = append(m.Seqs, seq)
	return more, nil
}

func (n *localNode) Follow(ctx context.Context, req FollowRequest, send func(FollowItem) error) error {
	if req.View != nil {
		if err := checkViewPlacement(n.Cluster.State(), &req); err != nil {
			return err
		}
	}
	return follow.Serve(ctx, nodeOfMember{n}, req, send)
}

func (n *localNode) Control(ctx context.Context, c Command) (Reply, error) {
	own := control.MembersOwn(c)
	switch c := c.(type) {
	case *DismissMember:
		return n.dismissal.dismiss(ctx, c)
	case *RaiseLevel:
		return n.RaiseLevel(ctx, c)
	case *Form, *AdmitMember, *SetVoters, *SetReplicas, *BeginBootstrap, *EndBootstrap, *MendReplica, *control.SetAccess, *control.SetDiverged,
		*control.ClaimHost, *control.ReleaseHost, *control.SetSlowDisk:
		own = true
	}
	if own {
		return Reply{Code: CodeInvalid, Version: n.Cluster.State().Version, Detail: "members settle this among themselves"}, nil
	}
	if refusal := n.connectors.checkSink(ctx, c); refusal.Code != OK {
		return refusal, nil
	}
	return n.decideUnlessSealed(ctx, c)
}

func (n *localNode) SetBackups(ctx context.Context, before, text string) error {
	return n.DecideOrFail(ctx, &control.SetBackups{Before: sha256.Sum256([]byte(before)), Text: text})
}
