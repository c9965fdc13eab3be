package view

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// follower applies a stream of items to a view. Its plain fields belong to the goroutine of run.
type follower struct {
	v       *View
	indexes *space.Definition // whose indexes new mirrors get: see followIndexes
	loading []*loading        // by partition; nil unless a snapshot is being received
	sizes   []int64           // by partition, as counted in View.bytes
	items   int               // applied so far
	filled  int               // partitions that have had a snapshot
	dropped []*pending.Write  // scratch

	complete atomic.Pointer[time.Time] // when the last partition got its first snapshot
	lastPage atomic.Int64              // when a stream began or last sent a part of a snapshot, on the process clock
	restart  atomic.Pointer[context.CancelFunc]
}

// loading is a partition that is built beside the one being served, and replaces it when it is
// complete. Readers never see a partial snapshot.
type loading struct {
	mirror     *space.Mirror
	watermarks []pending.Watermark
	at         space.Position // zero until the snapshot is complete
}

// run keeps a stream open until the view ends.
func (f *follower) run() {
	v, attempt := f.v, 0
	if v.uplink != nil {
		attempt = rand.N(1 << 16) // clients spread over the replicas
	}
	for wait := backoff.Min; ; attempt++ {
		ctx, cancel := context.WithCancel(v.ctx)
		f.restart.Store(&cancel)
		f.lastPage.Store(int64(v.set.clock.elapsed()))
		before := f.items
		err := f.stream(ctx, attempt)
		cancel()
		if wait = backoff.Next(wait); f.items > before {
			wait = backoff.Min
		}
		if !v.retryable(err) || !backoff.Pause(v.ctx, wait) {
			return
		}
	}
}

func (f *follower) stream(ctx context.Context, attempt int) error {
	v := f.v
	if v.uplink != nil && v.uplink.relayed {
		return v.uplink.follow(ctx, f.positions(), f.apply)
	}
	return v.set.cfg.Cluster.Follow(ctx, &FollowRequest{
		Space: &v.def, Template: v.options.Template, Predicate: v.options.Predicate, Watermarks: v.eventual != nil,
		From: f.positions(), Attempt: attempt,
	}, f.apply)
}

// restartIfStalled abandons a stream that has sent nothing for a while about a partition that has not
// reached its position, unless it is busy with snapshots. Its replica may be frozen or far behind.
func (f *follower) restartIfStalled(wanted []Position) {
	since := int64(f.v.set.clock.elapsed() - stallTime)
	cancel := f.restart.Load()
	if cancel == nil || f.lastPage.Load() > since {
		return
	}
	for i := range f.v.parts {
		if p := &f.v.parts[i]; p.lastItem.Load() <= since && !p.hasReached(&wanted[i]) {
			(*cancel)()
			return
		}
	}
}

// positions returns where a new stream resumes, and discards partial snapshots.
func (f *follower) positions() []space.Position {
	from := make([]space.Position, len(f.loading))
	for i, l := range f.loading {
		switch p := &f.v.parts[i]; {
		case l == nil:
			p.mu.RLock()
			from[i] = p.at
			p.mu.RUnlock()
		case l.at.History.IsZero():
			f.loading[i] = f.newLoading()
		default:
			from[i] = l.at
		}
	}
	return from
}

func (f *follower) newLoading() *loading { return &loading{mirror: space.NewMirror(f.indexes)} }

// apply applies one item.
func (f *follower) apply(it *Item) error {
	v := f.v
	if int(it.Partition) >= len(v.parts) {
		return fmt.Errorf("view: the stream has an item of partition %d, which does not exist", it.Partition)
	}
	// Only this goroutine sets the mirror, so it may read it without the lock.
	p, l := &v.parts[it.Partition], f.loading[it.Partition]
	now := int64(v.set.clock.elapsed())
	if p.lastItem.Store(now); it.Kind == Page {
		f.lastPage.Store(now)
	}
	f.items++
	if err := f.followIndexes(); err != nil {
		return err
	}
	if it.Kind == Reset || l == nil && (p.mirror == nil || it.Kind == Page) {
		l = f.newLoading()
		f.loading[it.Partition] = l
	}
	var err error
	if l == nil {
		err = f.applyLive(p, it)
	} else {
		err = f.applyLoading(p, l, it)
	}
	if corrupt := (*space.CorruptError)(nil); errors.As(err, &corrupt) {
		v.set.cfg.Logger.Error("a view loads a partition again", "space", v.def.Name, "partition", it.Partition, "err", err)
		f.loading[it.Partition] = f.newLoading()
	}
	if err != nil {
		return err
	}
	v.advanced.Notify()
	if it.Kind == Changes && len(it.Changes) == 0 {
		return nil
	}
	return f.checkSize(it.Partition)
}

// followIndexes gives all mirrors the indexes of the space's current definition, if those or the types of
// its fields have changed. The stream alone does not tell: a snapshot has no definition, and may have been taken
// after the change.
func (f *follower) followIndexes() error {
	def, err := f.v.set.cfg.Cluster.Space(f.v.def.ID)
	if err != nil || slices.EqualFunc(def.Indexes, f.indexes.Indexes, sameIndex) && slices.Equal(def.Fields, f.indexes.Fields) {
		return nil //nolint:nilerr // The stream reports a space that is gone.
	}
	f.indexes = def
	for id := range f.v.parts {
		if l := f.loading[id]; l != nil {
			l.mirror.Redefine(def)
		}
		if p := &f.v.parts[id]; p.mirror != nil {
			p.mu.Lock()
			p.mirror.Redefine(def)
			p.mu.Unlock()
		}
		if err := f.checkSize(space.PartitionID(id)); err != nil {
			return err
		}
	}
	return nil
}

func sameIndex(a, b space.Index) bool {
	return a.Name == b.Name && a.Ordered == b.Ordered && slices.Equal(a.Fields, b.Fields)
}

// applyLive applies changes to the partition that is being served, all under one lock.
func (f *follower) applyLive(p *partition, it *Item) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if it.Kind != Changes || it.Position.History != p.at.History || it.Position.Seq <= p.at.Seq {
		return nil // a stream that resumes may repeat what the view has
	}
	if len(it.Changes) > 0 || len(it.Watermarks) > 0 {
		if err := f.applyChanges(p.mirror, &p.overlay, it.Changes, p.at.Seq); err != nil {
			return err
		}
		f.dropCommitted(p, it.Partition, it.Watermarks, false)
		p.lastChange = it.Position.Seq
		if f.v.relay != nil {
			f.v.relay.append(it)
		}
	}
	p.moveTo(it.Position)
	return nil
}

// moveTo advances the position within its history. The caller holds p.mu.
func (p *partition) moveTo(at space.Position) {
	p.at.Seq = max(p.at.Seq, at.Seq)
	p.seq.Store(uint64(p.at.Seq))
}

// applyChanges applies the changes above a seq.
func (f *follower) applyChanges(m *space.Mirror, overlay *pending.Overlay, changes []space.Change, above space.Seq) error {
	for i := range changes {
		c := &changes[i]
		if c.Seq <= above {
			continue
		}
		overlay.Invalidate(c.Key)
		var err error
		switch c.Op {
		case space.Written, space.Updated, space.Released:
			err = m.Put(&space.Entry{
				Key: c.Key, Value: c.Value, Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline, Attempts: c.Attempts, Stamp: c.Stamp,
			})
		case space.Removed, space.Claimed:
			if c.Cause == space.Expired {
				overlay.KeepExpired(m, c.Key)
			}
			m.Delete(c.Key)
		case space.Defined:
			err = f.redefine(m, c.Value)
		case space.Dropped:
			err = &space.Error{Code: space.CodeNoSpace, Detail: fmt.Sprintf("space %q was dropped", f.v.def.Name), Hint: "open the view again once it exists"}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) redefine(m *space.Mirror, encoded []byte) error {
	def, err := space.DecodeDefinition(encoded)
	if err != nil {
		return err
	}
	if err := f.v.noteDefinition(&def); err != nil {
		return err
	}
	m.Redefine(&def)
	return nil
}

// applyLoading applies an item to a partition that is being built, and serves that if it is ready.
func (f *follower) applyLoading(p *partition, l *loading, it *Item) error {
	for i := range it.Entries {
		if err := l.mirror.Put(&it.Entries[i]); err != nil {
			return err
		}
	}
	if it.Kind == Changes && it.Position.Seq <= l.at.Seq {
		return nil
	}
	if err := f.applyChanges(l.mirror, &pending.Overlay{}, it.Changes, l.at.Seq); err != nil {
		return err
	}
	l.watermarks = append(l.watermarks, it.Watermarks...)
	if it.Kind == Reset || it.Kind == Page {
		return nil
	}
	l.at = it.Position
	f.swap(p, l, it.Partition)
	return nil
}

// swap serves a complete snapshot. If that came from a lagging replica, it waits for the changes
// that bring it as far as the partition that it replaces, because a view never goes back.
func (f *follower) swap(p *partition, l *loading, id space.PartitionID) {
	v := f.v
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.mirror == nil:
		if f.filled++; f.filled == len(v.parts) {
			f.complete.Store(new(time.Now()))
		}
	case l.at.History != p.at.History:
		if v.forgetSeqs(id); l.at.Seq < p.at.Seq {
			v.fresh.asOf.Store(never) // what was proven may be gone
		}
	case l.at.Seq < p.at.Seq:
		return
	}
	f.loading[id] = nil
	p.mirror, p.at, p.lastChange = l.mirror, l.at, l.at.Seq
	p.seq.Store(uint64(l.at.Seq))
	p.overlay.InvalidateAll()
	f.dropCommitted(p, id, l.watermarks, true)
	if v.relay != nil {
		v.relay.replace(id, l.at)
	}
}

// dropCommitted removes the pending writes that watermarks cover. The caller holds p.mu, so that no
// reader sees a write both committed and pending.
func (f *follower) dropCommitted(p *partition, id space.PartitionID, watermarks []pending.Watermark, replace bool) {
	if e := f.v.eventual; e != nil && (len(watermarks) > 0 || replace) {
		f.dropped = e.committed(f.dropped[:0], id, watermarks, replace)
		p.overlay.Remove(f.dropped)
		clear(f.dropped)
	}
}

// checkSize updates the size of the view, and ends the view if that is beyond its limit.
func (f *follower) checkSize(id space.PartitionID) error {
	v, size := f.v, int64(0)
	if l := f.loading[id]; l != nil {
		size = l.mirror.Bytes()
	}
	if m := v.parts[id].mirror; m != nil {
		size = max(size, m.Bytes())
	}
	total := v.bytes.Add(size - f.sizes[id])
	f.sizes[id] = size
	if limit := v.maxBytes(); limit > 0 && total > limit {
		v.fail(&space.Error{
			Code: space.CodeTooLarge, Detail: fmt.Sprintf("the view of space %q takes more than its limit of %d bytes, and was closed", v.def.Name, limit),
			Hint: "open it with a higher MaxBytes, or with a filter",
		})
	}
	return v.Err()
}
