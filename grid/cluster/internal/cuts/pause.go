package cuts

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// take makes a cut. One leader makes them all, so that they are shared and paced.
func (s *Server) take(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	if _, _, err := s.n.Leading(group.Coordinator); err != nil {
		return nil, err
	}
	ctx, cancel := router.Bounded(access.With(ctx, nil))
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	reply, err := s.coordinator.Take(ctx, q.Spaces)
	if s.ctx.Err() != nil {
		return nil, &rpc.NotLeaderError{Group: group.Coordinator}
	}
	return reply, err
}

// probe confirms that this member leads a group, and reports for how long no transaction across
// partitions has been under way in it.
func (s *Server) probe(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	reply := &snapshot.Reply{Member: string(s.name), Quiet: math.MaxInt64}
	if state := s.n.State(); state.Formed() && !slices.Contains(state.Table, control.GroupID(q.Group)) {
		reply.Quiet = 0 // the caller's table is stale, and the group may be retired
		return reply, nil
	}
	h, l, err := s.n.Leading(control.GroupID(q.Group))
	if err != nil {
		return nil, err
	}
	now := time.Now()
	for id, p := range h.FSM.All() {
		o := p.Observe(nil)
		if reply.Partitions = append(reply.Partitions, id); o.Locked {
			reply.Quiet = 0
		}
		reply.Quiet = min(reply.Quiet, p.Commits.Quiet(o.Commits, now))
	}
	return reply, l.ConfirmLead(ctx)
}

// pausedGroup is a group between the two rounds of a cut.
type pausedGroup struct {
	h        Replica
	l        *group.Leadership
	spaces   []space.ID
	captures map[space.PartitionID]*capture
	resume   func()
	timeout  *time.Timer
}

func (g *pausedGroup) discard() {
	for _, c := range g.captures {
		c.Release()
	}
}

// pauseTable holds the paused groups of a member. Whichever call removes a group resumes it.
type pauseTable struct {
	mu     sync.Mutex
	groups map[pauseKey]*pausedGroup
}

type pauseKey struct {
	cut   uint64
	group control.GroupID
}

// add keeps a group paused for at most the given time.
func (t *pauseTable) add(key pauseKey, g *pausedGroup, wait time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.groups == nil {
		t.groups = map[pauseKey]*pausedGroup{}
	}
	t.groups[key], g.timeout = g, time.AfterFunc(wait, func() { t.abort(key.cut) })
}

// resume resumes a group and returns it, or nil if its pause has ended before.
func (t *pauseTable) resume(key pauseKey) *pausedGroup {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.resumeLocked(key)
}

func (t *pauseTable) resumeLocked(key pauseKey) *pausedGroup {
	g := t.groups[key]
	if g != nil {
		delete(t.groups, key)
		g.timeout.Stop()
		g.resume()
	}
	return g
}

// abort resumes all groups of a cut, and discards their captures.
func (t *pauseTable) abort(cut uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.groups {
		if key.cut == cut {
			t.resumeLocked(key).discard()
		}
	}
}

// pause is the first round of a cut: it stops a group's state machine and captures its partitions.
func (s *Server) pause(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	h, l, err := s.n.Leading(control.GroupID(q.Group))
	if err != nil {
		return nil, err
	}
	if err := expireDue(ctx, h.Group, l); err != nil {
		return nil, err
	}
	g := &pausedGroup{h: h, l: l, spaces: q.Spaces, captures: map[space.PartitionID]*capture{}}
	reply := &snapshot.Reply{}
	exclusive := func(fn func()) error { return h.Inspect(h.Ctx, fn) }
	g.resume, err = h.Raft.Pause(ctx, func() {
		for id, p := range h.FSM.All() {
			prepared, committed := p.InDoubt()
			g.captures[id] = &capture{Snapshot: p.Snapshot(q.Spaces, exclusive), h: h, p: p, prepared: prepared}
			g.captures[id].Info.Zero = s.n.ZeroAt(l.Now(id), p.Zero())
			reply.Partitions = append(reply.Partitions, id)
			reply.Prepared, reply.Committed = append(reply.Prepared, prepared...), append(reply.Committed, committed...)
		}
	})
	if err != nil {
		return nil, h.Closing(err)
	}
	s.pauses.add(pauseKey{q.Cut, h.ID}, g, min(q.Wait, snapshot.MaxPause))
	return reply, nil
}

// expireDue commits the expiry of the leases that have ended on the leader's clock, as a read does.
func expireDue(ctx context.Context, h *group.Group, l *group.Leadership) error {
	var due []group.SystemCommand
	err := h.Inspect(ctx, func() {
		for id, p := range h.FSM.All() {
			if d := p.NextDeadline(); d != space.Never && d <= l.Now(id) {
				due = append(due, group.SystemCommand{Partition: id, Command: space.TickCommand()})
			}
		}
	})
	if err != nil {
		return err
	}
	return l.ProposeSystem(ctx, due)
}

// resume is the second round. It begins after all groups have paused, so a group that is still paused
// and still led by this member stood still at the same instant as the others.
func (s *Server) resume(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	g := s.pauses.resume(pauseKey{q.Cut, control.GroupID(q.Group)})
	if g == nil {
		return &snapshot.Reply{Lost: "the pause ended before all leaders had answered"}, nil
	}
	err := g.h.Logged(ctx)
	if err == nil {
		err = g.l.ConfirmLead(ctx)
	}
	if err == nil {
		err = g.include(ctx, q.Committed)
	}
	if err == nil {
		err = s.registry.Add(q, g.spaces, g.captures)
	}
	if err != nil {
		g.discard()
		return nil, err
	}
	return &snapshot.Reply{}, nil
}

// include finishes the committed transactions that were prepared here, and adds their writes to the
// captures. Finishing them first gives the writes their versions, and keeps a later read by key from
// returning an older value than the snapshot did.
func (g *pausedGroup) include(ctx context.Context, committed []space.TxnID) error {
	txns := make(map[space.TxnID]bool, len(committed))
	for _, id := range committed {
		txns[id] = true
	}
	var finishes []group.SystemCommand
	for p, c := range g.captures {
		c.prepared = slices.DeleteFunc(c.prepared, func(id space.TxnID) bool { return !txns[id] })
		for _, id := range c.prepared {
			finishes = append(finishes, group.SystemCommand{Partition: p, Command: space.Command{Ops: []space.Op{{Code: space.OpFinish, Flags: space.FlagCommit, Txn: id}}}})
		}
	}
	err := g.l.ProposeSystem(ctx, finishes)
	for _, c := range g.captures {
		switch {
		case err != nil || len(c.prepared) == 0:
		case !c.followed():
			err = errCaptureReplaced
		default:
			err = c.Include(txns)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: finish transactions for a snapshot: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	return nil
}
