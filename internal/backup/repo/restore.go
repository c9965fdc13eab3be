package repo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/writer"
)

const (
	// applyBytes is the size of the changes after which a restore writes to the store.
	applyBytes = 8 << 20
	// changeBytes is about what a decoded change takes beside its key and its values.
	changeBytes = 256
)

// RestoreOptions say what to restore.
type RestoreOptions struct {
	// To is a time as ParseTime reads it. Empty means the latest.
	To string
	// Now is the clock by which leases have run on since that time. If nil, they have not.
	Now func() time.Time
	// Unsecured refuses the backup of a secured grid, with access.ErrSecuredGrid.
	Unsecured bool
}

// Restore fills an empty store with the grid as it was at a time, and returns that time. The store belongs
// to a new cluster, whose sinks, readers and backups are paused. Its account is written last; after an
// error, discard its partitions.
func (r *Repository) Restore(ctx context.Context, s *store.Store, o RestoreOptions) (time.Time, error) {
	head, err := r.Head(ctx)
	if err != nil {
		return time.Time{}, err
	}
	span, from, to, err := head.Spans.resolve(o.To)
	if errors.Is(err, ErrNoBackup) {
		err = fmt.Errorf("%w in %s (check the URL)", err, r.Place)
	}
	if err != nil {
		return to, err
	}
	x, err := r.loadSnapshot(ctx, s, from)
	if err != nil {
		return to, err
	}
	cut := newCutter(x.index, to.UnixNano(), x.adder(ctx))
	err = r.cutLog(ctx, cut, span, from, func(o *logObject) error { return x.passed(ctx, o, cut.includes(&o.Head)) })
	if err == nil {
		err = errors.Join(x.flush(ctx), x.updateAccount())
	}
	now := to
	switch {
	case err != nil:
		return to, err
	case o.Unsecured && x.account.Secured():
		return to, access.ErrSecuredGrid
	case o.Now != nil:
		now = o.Now()
	}
	account, err := x.account.ForNewCluster(to.UTC().Format(TimeFormat), backup.Point{Cluster: head.Cluster, Head: head.Number, At: to})
	if err != nil {
		return to, err
	}
	if err = x.end(forksOf(cut, x.index), backup.EncodeClaims(x.claims), now); err == nil && o.Now != nil {
		err = x.leaveClocks()
	}
	if err != nil {
		return to, err
	}
	return to, s.SetMeta(store.MetaCluster, account)
}

// loadSnapshot fills an empty store with a snapshot.
func (r *Repository) loadSnapshot(ctx context.Context, s *store.Store, from Snapshot) (x *replay, err error) {
	x = &replay{store: s}
	if x.index, err = r.readIndex(ctx, from); err != nil {
		return nil, err
	}
	err = r.readSnapshot(ctx, from, func(in io.Reader) (err error) {
		x.account, x.claims, err = backup.LoadSorting(ctx, in, s, r.buffers.sort)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = x.begin()
	return x, err
}

// cutLog passes the log objects after a snapshot to a cutter until its time is reached, and finishes it. It calls passed
// after each object.
func (r *Repository) cutLog(ctx context.Context, cut *cutter, span *Span, from Snapshot, passed func(*logObject) error) error {
	if span.Last < from.Log {
		return cut.finish()
	}
	latest := cut.to == span.Until.UnixNano() // several marks have that time if the clock has gone back
	cut.through = from.Through
	for o, err := range r.logs(ctx, from.Log, span.Last) {
		if err == nil {
			err = r.lookAhead(ctx, cut, o, span.Last)
		}
		if err != nil {
			return err
		}
		done := o.Mark != nil && o.Number >= from.Through && o.Mark.At.UnixNano() >= cut.to && (!latest || o.Number == span.Last)
		if err = cut.object(&o.Head, o.sections); err == nil && done {
			err = cut.finish()
		}
		if err != nil {
			return r.damaged(logName(o.Number), err.Error())
		}
		if err := passed(o); err != nil || done {
			return err
		}
	}
	return r.damaged(logName(span.Last), "does not reach the time that the catalog names")
}

// replay writes the changes that a cutter emits into a store that holds a snapshot.
type replay struct {
	store   *store.Store
	index   []space.SnapshotInfo
	account *backup.Account
	claims  []backup.ClaimSet // for each partition
	// absent reports the spaces that were dropped too soon after the cut to be in the snapshot.
	absent func(space.ID) bool

	next []datapump.Section // for each partition, what has not been written yet
	// queued is the size of those changes, and pinned that of the objects which they may alias.
	queued, pinned int
	failed         error // of a flush, or of a claim

	// The log decides which spaces exist, since only it is exact. The rest is from the last account.
	altered []space.Change
	latest  []byte
}

// begin sets each partition to the snapshot's position.
func (x *replay) begin() error {
	if len(x.index) != x.account.Partitions() || len(x.index) != len(x.claims) {
		return fmt.Errorf("%w: the index of the snapshot has %d partitions, not %d", backup.ErrDamaged, len(x.index), x.account.Partitions())
	}
	x.absent = x.account.Dropped()
	for p, info := range x.index {
		at := info.Position
		x.next = append(x.next, datapump.Section{Partition: space.PartitionID(p), History: at.History, Epoch: info.Epoch, After: at.Seq, Through: at.Seq, Clock: info.Clock})
	}
	return x.setMarks()
}

func (x *replay) setMarks() error {
	return x.store.UpdateSoon(func(tx *store.Tx) error {
		for i := range x.next {
			s := &x.next[i]
			if err := tx.SetMark(s.Partition, &store.Mark{History: s.History, Seq: s.Through, Epoch: s.Epoch, Clock: s.Clock}); err != nil {
				return err
			}
		}
		return nil
	})
}

// passed follows the cutter's work on a log object. whole says that it has a mark, all of which is restored.
func (x *replay) passed(ctx context.Context, o *logObject, whole bool) error {
	if whole {
		if o.Mark.Account != nil {
			x.latest = o.Mark.Account
		}
		for p, zero := range o.Mark.Zeros {
			x.index[p].Zero = cmp.Or(zero, x.index[p].Zero)
		}
	}
	if x.pinned += sizeOf(o.sections); x.pinned < applyBytes {
		return x.failed
	}
	return x.flush(ctx)
}

// adder returns add for a cutter. It writes to the store between two commands, and passed or flush reports a failure.
func (x *replay) adder(ctx context.Context) func(space.PartitionID, *space.Change, int64) {
	return func(p space.PartitionID, c *space.Change, zero int64) {
		if x.failed != nil {
			return
		}
		x.failed = x.claims[p].Apply(c)
		if x.add(p, c, zero); c.More == 0 && x.queued >= applyBytes {
			x.failed = x.flush(ctx)
		}
	}
}

func (x *replay) add(p space.PartitionID, c *space.Change, zero int64) {
	s := &x.next[p]
	s.Through, s.Clock, x.index[p].Zero = c.Seq, max(s.Clock, c.At), zero
	if x.absent(c.Space) {
		return
	}
	s.Changes, x.queued = append(s.Changes, *c), x.queued+changeBytes+len(c.Key)+len(c.Value)+len(c.Before)
	if c.Op == space.Defined || c.Op == space.Dropped {
		x.altered = append(x.altered, space.Change{Op: c.Op, Space: c.Space, Value: slices.Clone(c.Value)})
	}
}

func (x *replay) flush(ctx context.Context) error {
	if x.failed != nil {
		return x.failed
	}
	if err := writer.New(x.store, nil).Apply(ctx, &datapump.Batch{Sections: x.next}); err != nil {
		return fmt.Errorf("backup: apply changes: %w", err)
	}
	for i := range x.next {
		x.next[i].After, x.next[i].Changes = x.next[i].Through, nil
	}
	x.queued, x.pinned = 0, 0
	return nil
}

func (x *replay) updateAccount() error {
	for i := range x.altered {
		if err := x.account.Apply(&x.altered[i]); err != nil {
			return err
		}
	}
	latest := x.latest
	if x.altered, x.latest = nil, nil; latest == nil {
		return nil
	}
	return x.account.Update(latest)
}

// end gives the partitions their final positions and their claims, and moves their clocks on to now.
func (x *replay) end(forks []Fork, claims [][]byte, now time.Time) error {
	positions := make([]space.Position, len(x.index))
	for p, info := range x.index {
		s, at := &x.next[p], forks[p].Position()
		s.History, s.Through, positions[p] = at.History, at.Seq, at
		if info.Zero != 0 {
			s.Clock = max(s.Clock, space.Time(now.UnixNano()-info.Zero))
		}
	}
	if err := x.setMarks(); err != nil {
		return err
	}
	return backup.LeaveClaims(x.store, positions, claims)
}

// leaveClocks lets leases run on between the end and the first leader.
func (x *replay) leaveClocks() error {
	var record []byte
	for p, info := range x.index {
		if info.Zero != 0 {
			record = backup.AppendClock(record, space.PartitionID(p), x.next[p].Epoch, info.Zero)
		}
	}
	return x.store.SetMeta(store.MetaClocks, record)
}
