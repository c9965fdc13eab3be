package follow

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// followBytes is the approximate size of one stream item: large enough to amortize the overhead,
	// and small enough that a slow subscriber holds little memory.
	followBytes = 64 << 10
	// followMark is the interval of progress marks, which tell a subscriber its position when that
	// has advanced only through changes that it did not ask for.
	followMark = 3 * time.Second
	// followAgain is the polling interval for a subscriber that is ahead of this replica.
	followAgain = 50 * time.Millisecond
)

// Node is what the streams need of their member.
type Node interface {
	// State returns the member's control state.
	State() *control.State
	// Hub returns the hub of the member's replica of a group, or nil if it has none that may be read.
	Hub(g control.GroupID) *Hub
	// LeaderApplied asks a group's leader for the index of the last log entry that it has applied.
	LeaderApplied(ctx context.Context, h *group.Group) (index uint64, ok bool)
}

// followStream is the state of one subscriber: its position in each partition, and the partitions
// that may have new changes.
type followStream struct {
	space       space.ID
	skipArchive []space.ID // see FollowRequest
	elements    bool       // likewise
	control     func() *control.State
	view        *viewFilter // nil unless the subscriber is a view

	send func(rpc.FollowItem) error
	at   map[space.PartitionID]*followCursor
	wake chan struct{} // capacity 1
	buf  []space.Change

	mu struct {
		sync.Mutex
		dirty map[space.PartitionID]struct{}
	}
}

// followCursor is a subscriber's position in one partition.
type followCursor struct {
	h  *Hub
	id space.PartitionID
	// begun is set once FollowReady is sent, with or without a snapshot.
	begun bool
	now   bool // start without a snapshot
	// dropped is set once the drop of the stream's only space has been sent.
	dropped bool
	at      space.Position
	told    space.Seq // the last seq reported to the subscriber
	since   time.Time // when told was sent
}

func (s *followStream) touch(touched []space.PartitionID) {
	s.mu.Lock()
	some := false
	for _, p := range touched {
		if _, ok := s.at[p]; ok {
			s.mu.dirty[p] = struct{}{}
			some = true
		}
	}
	s.mu.Unlock()
	if some {
		wake.Signal(s.wake)
	}
}

func (s *followStream) touchAll() {
	s.mu.Lock()
	for p := range s.at {
		s.mu.dirty[p] = struct{}{}
	}
	s.mu.Unlock()
	wake.Signal(s.wake)
}

// take returns the dirty partitions and clears the set.
func (s *followStream) take() []space.PartitionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	ps := make([]space.PartitionID, 0, len(s.mu.dirty))
	for p := range s.mu.dirty {
		ps = append(ps, p)
	}
	clear(s.mu.dirty)
	return ps
}

// errFollowMoved ends a stream after the subscriber has been sent FollowMoved.
var errFollowMoved = errors.New("cluster: a partition moved away")

// Serve sends the partitions that a subscriber asks for, and then their changes. It returns when ctx ends, when send
// fails, or after it has told the subscriber that a partition is no longer here.
func Serve(ctx context.Context, n Node, req rpc.FollowRequest, send func(rpc.FollowItem) error) error {
	s := &followStream{
		space: req.Space, skipArchive: req.SkipArchive, elements: req.Elements && req.View == nil, control: n.State,
		send: send, at: make(map[space.PartitionID]*followCursor, len(req.From)), wake: make(chan struct{}, 1),
	}
	s.mu.dirty = map[space.PartitionID]struct{}{}
	if req.View != nil {
		var err error
		if s.view, err = newViewFilter(n.State(), req.Space, req.View); err != nil {
			return err
		}
	}
	groups := map[*Hub]struct{}{}
	table := n.State().Table
	for _, f := range req.From {
		var h *Hub
		if int(f.Partition) < len(table) {
			h = n.Hub(table[f.Partition])
		}
		if h == nil || h.Current(f.Partition) == nil {
			return send(rpc.FollowItem{Kind: rpc.FollowMoved, Partition: f.Partition})
		}
		s.at[f.Partition] = &followCursor{h: h, id: f.Partition, at: f.After, now: f.Now}
		groups[h] = struct{}{}
	}
	defer func() {
		for h := range groups {
			h.leave(s)
		}
	}()
	for h := range groups {
		if !h.join(s) {
			return send(rpc.FollowItem{Kind: rpc.FollowMoved, Partition: req.From[0].Partition})
		}
	}
	// A stream that starts "now" does not wait, because it would skip the writes made in the
	// meantime.
	if !slices.ContainsFunc(req.From, func(f rpc.FollowFrom) bool { return f.Now }) {
		catchUpAll(ctx, n, maps.Keys(groups))
	}
	s.touchAll()
	err := s.run(ctx)
	if errors.Is(err, errFollowMoved) {
		return nil
	}
	return err
}

// run sends items until ctx ends or an error occurs.
func (s *followStream) run(ctx context.Context) error {
	marks := time.NewTicker(followMark)
	defer marks.Stop()
	var viewMark, leaderCheck <-chan time.Time
	if s.view != nil && s.view.remote {
		checks := time.NewTicker(viewLeaderCheck)
		defer checks.Stop()
		leaderCheck = checks.C
	}
	for {
		again := false
		for _, p := range s.take() {
			ahead, err := s.advance(ctx, s.at[p])
			if err != nil {
				return err
			}
			if ahead {
				again = true
				s.touch([]space.PartitionID{p})
			}
		}
		if again {
			if !backoff.Pause(ctx, followAgain) {
				return context.Cause(ctx)
			}
			continue
		}
		if s.view != nil && s.view.unreported && viewMark == nil {
			viewMark = time.After(s.view.markAfter())
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.wake:
		case <-leaderCheck:
			if err := s.checkLeader(); err != nil {
				return err
			}
		case <-viewMark:
			viewMark, s.view.unreported = nil, false
			if err := s.mark(0); err != nil {
				return err
			}
		case <-marks.C:
			if err := s.mark(followMark); err != nil {
				return err
			}
			if s.spaceDropped() {
				s.touchAll() // a partition that never had the space logs no change
			}
		}
	}
}

// mark sends a progress mark for each position that has advanced without anything being sent, if
// that was at least so long ago.
func (s *followStream) mark(silence time.Duration) error {
	for _, pl := range s.at {
		if !pl.begun || pl.told == pl.at.Seq || time.Since(pl.since) < silence {
			continue
		}
		if err := s.changes(pl, nil, pl.h.Current(pl.id)); err != nil {
			return err
		}
	}
	return nil
}

// advance sends everything that one partition has for the subscriber. ahead is true if the
// subscriber has seen more than this replica has applied.
func (s *followStream) advance(ctx context.Context, pl *followCursor) (ahead bool, err error) {
	for {
		p := pl.h.Current(pl.id)
		if p == nil || pl.h.Ctx.Err() != nil {
			return false, errors.Join(errFollowMoved, s.send(rpc.FollowItem{Kind: rpc.FollowMoved, Partition: pl.id}))
		}
		if !pl.begun {
			if err := s.begin(ctx, pl, p); err != nil {
				return false, err
			}
			continue
		}
		if p.History() != pl.at.History {
			if err := s.reset(pl, "history"); err != nil {
				return false, err
			}
			continue
		}
		read, through, err := s.read(p, pl.at.Seq)
		switch {
		case errors.Is(err, space.ErrTrimmed):
			if err := s.reset(pl, "trimmed"); err != nil {
				return false, err
			}
			continue
		case errors.Is(err, space.ErrAhead):
			return true, nil
		case err != nil:
			return false, err
		case through == pl.at.Seq:
			return false, s.reportMissedDrop(pl, p)
		}
		pl.at.Seq = through
		wanted, concerned := s.pick(pl, read)
		clear(s.buf)
		if concerned {
			if err := s.changes(pl, wanted, p); err != nil {
				return false, err
			}
		}
	}
}

// read returns the next changes that may concern the subscriber, in s.buf, and the position after them. They share a zero
// point, because an item has one time of day.
func (s *followStream) read(p *group.Hosted, after space.Seq) (changes []space.Change, through space.Seq, err error) {
	if s.space != 0 && s.view == nil {
		s.buf, through, err = p.ReadLoggedOf(s.buf[:0], s.space, after, followBytes)
		return s.buf, through, err
	}
	if s.buf, err = p.ReadLogged(s.buf[:0], after, followBytes); err != nil || len(s.buf) == 0 {
		return nil, after, err
	}
	changes = p.EpochInfo().SameZero(s.buf)
	return changes, changes[len(changes)-1].Seq, nil
}

// pick returns the changes that the subscriber asked for, and whether it must be told of them now.
func (s *followStream) pick(pl *followCursor, changes []space.Change) (wanted []space.Change, concerned bool) {
	if s.view != nil {
		return s.view.pick(changes)
	}
	for i := range changes {
		if (s.space == 0 || changes[i].Space == s.space) && (s.elements || !changes[i].Op.OfElements()) {
			wanted = append(wanted, changes[i])
			pl.dropped = pl.dropped || changes[i].Op == space.Dropped
		}
	}
	return wanted, len(wanted) > 0
}

// changes sends a possibly empty list of changes, and the position after them.
func (s *followStream) changes(pl *followCursor, changes []space.Change, p *group.Hosted) error {
	pl.told, pl.since = pl.at.Seq, time.Now()
	for i := range changes {
		changes[i].Extra = order.WithoutNote(changes[i].Extra) // it may have a request, which is not the subscriber's to read
	}
	it := rpc.FollowItem{Kind: rpc.FollowChanges, Partition: pl.id, Position: pl.at, Changes: changes}
	if len(changes) > 0 {
		last := &changes[len(changes)-1]
		if wall := p.EpochInfo().ZeroAt(last.Seq); wall != 0 {
			it.Wall = wall + int64(last.At)
		}
	}
	return s.send(it)
}

// reset tells the subscriber that the stream cannot resume from its position.
func (s *followStream) reset(pl *followCursor, reason string) error {
	pl.begun, pl.now, pl.at = false, false, space.Position{}
	return s.send(rpc.FollowItem{Kind: rpc.FollowReset, Partition: pl.id, Reason: reason})
}

// begin sends a snapshot if the subscriber needs one, and then the position from which changes
// follow.
func (s *followStream) begin(ctx context.Context, pl *followCursor, p *group.Hosted) error {
	switch {
	case !pl.at.History.IsZero():
		if pl.at.History != p.History() {
			if err := s.reset(pl, "history"); err != nil {
				return err
			}
			return nil
		}
	case pl.now:
		pl.at = space.Position{History: p.History(), Seq: p.LastLogged()}
	default:
		if err := s.snapshot(ctx, pl); err != nil {
			return err
		}
	}
	pl.begun, pl.told, pl.since = true, pl.at.Seq, time.Now()
	return s.send(rpc.FollowItem{Kind: rpc.FollowReady, Partition: pl.id, Position: pl.at})
}

// snapshot sends a point-in-time snapshot of a partition's entries, and moves the cursor to that
// point. Writes to the partition continue meanwhile.
func (s *followStream) snapshot(ctx context.Context, pl *followCursor) error {
	var p *group.Hosted
	var img *space.Image
	var wanted, archived []space.ID
	err := pl.h.Cut(ctx, func() {
		if p = pl.h.Current(pl.id); p == nil {
			return
		}
		img = p.Image()
		pl.at = space.Position{History: p.History(), Seq: img.Seq()}
		for _, id := range s.spacesOf(img) {
			if wanted = append(wanted, id); p.ArchivedCount(id) > 0 && !slices.Contains(s.skipArchive, id) {
				archived = append(archived, id)
			}
		}
	})
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil || img == nil:
		return errors.Join(errFollowMoved, s.send(rpc.FollowItem{Kind: rpc.FollowMoved, Partition: pl.id}))
	}
	for _, id := range wanted {
		err := s.entries(ctx, pl, img, id, func(yield func(space.Entry) bool) { img.Scan(id, yield) })
		if err == nil && slices.Contains(archived, id) {
			err = s.archivedEntries(ctx, pl, p, img, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// spacesOf returns the spaces of a partition snapshot that the stream subscribes to.
func (s *followStream) spacesOf(img *space.Image) []space.ID {
	if s.view != nil && s.view.def.Origins != 0 {
		return []space.ID{s.space, s.view.def.Origins}
	}
	if s.space != 0 {
		return []space.ID{s.space}
	}
	defs := img.Definitions()
	ids := make([]space.ID, len(defs))
	for i := range defs {
		ids[i] = defs[i].ID
	}
	return ids
}

// entries sends the entries of one space of a snapshot in pages.
func (s *followStream) entries(ctx context.Context, pl *followCursor, img *space.Image, id space.ID, all iter.Seq[space.Entry]) error {
	var page []space.Entry
	var failed error
	size := 0
	flush := func() bool {
		if len(page) > 0 {
			failed = s.send(rpc.FollowItem{Kind: rpc.FollowEntries, Partition: pl.id, Space: id, Position: pl.at, Entries: page})
			if failed == nil {
				failed = s.snapshotElements(ctx, pl, img, id, page)
			}
			page, size = nil, 0
		}
		return failed == nil && ctx.Err() == nil
	}
	all(func(e space.Entry) bool {
		if s.view != nil && !s.view.wants(id, &e) {
			return true
		}
		page = append(page, e)
		size += len(e.Key) + len(e.Value)
		return size < followBytes || flush()
	})
	flush()
	if failed == nil && ctx.Err() != nil {
		failed = context.Cause(ctx)
	}
	return failed
}
