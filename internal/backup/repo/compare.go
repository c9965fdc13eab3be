package repo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// The restores of this file are for comparisons with a grid. They keep versions and lease ends as they are, and no member can
// start from their stores.

// ErrNotReached means that the log does not have all changes of a cut yet.
var ErrNotReached = errors.New("backup: the log has not reached the grid's state")

// RestoreFork fills an empty store with the state that a promoted site began with. It returns the account, and
// for each partition the history and the zero of the clock.
func (r *Repository) RestoreFork(ctx context.Context, s *store.Store, fork backup.Point) (*backup.Account, []space.SnapshotInfo, error) {
	head, err := r.Head(ctx)
	if err != nil {
		return nil, nil, err
	}
	at := slices.IndexFunc(head.Spans, func(span Span) bool { return span.endsAt(fork) })
	if at < 0 {
		return nil, nil, fmt.Errorf("backup: %s no longer has the fork of %s, so the tail cannot be found (save the site with spacegrid store snapshot --cluster)",
			r.Place, fork.At.UTC().Format(TimeFormat))
	}
	span := &head.Spans[at]
	from := span.Snapshots[len(span.Snapshots)-1]
	x, err := r.loadSnapshot(ctx, s, from)
	if err != nil {
		return nil, nil, err
	}
	cut := newCutter(x.index, span.Until.UnixNano(), x.adder(ctx))
	if err = r.cutLog(ctx, cut, span, from, func(o *logObject) error { return x.passed(ctx, o, cut.includes(&o.Head)) }); err == nil {
		err = errors.Join(x.flush(ctx), x.updateAccount())
	}
	return x.account, x.index, err
}

// RestoreCut fills an empty store with exactly the changes of a cut that has just been made of the grid. It fails with
// ErrNotReached before it writes anything, so it can be repeated then.
func (r *Repository) RestoreCut(ctx context.Context, s *store.Store, cut []space.SnapshotInfo) error {
	head, err := r.Head(ctx)
	if err != nil {
		return err
	}
	span := head.Spans.Restorable().Open()
	if span == nil || len(head.Seqs) != len(cut) {
		return ErrNotReached
	}
	wanted := make([]Fork, len(cut))
	for p, info := range cut {
		wanted[p] = Fork{History: info.Position.History, Seq: info.Position.Seq, beyond: info.Included}
		if !bytes.Equal(head.Histories[p], info.Position.History[:]) || head.Seqs[p] < wanted[p].Position().Seq {
			return ErrNotReached
		}
	}
	from, err := r.snapshotWithin(ctx, span, wanted)
	if err != nil {
		return err
	}
	x, err := r.loadSnapshot(ctx, s, from)
	if err != nil {
		return err
	}
	// The cut is at no mark, so each object is passed whole, as if it ended with one.
	add := x.adder(ctx)
	all := newCutter(x.index, math.MaxInt64, func(p space.PartitionID, c *space.Change, zero int64) {
		if wanted[p].has(c.Seq) {
			add(p, c, zero)
		}
	})
	for o, err := range r.logs(ctx, from.Log, head.Number) {
		if err != nil {
			return err
		}
		o.Mark = &Mark{Seqs: o.Seqs}
		if err := all.object(&o.Head, o.sections); err != nil {
			return r.damaged(logName(o.Number), err.Error())
		}
		if err := x.passed(ctx, o, false); err != nil {
			return err
		}
	}
	return x.flush(ctx)
}

// snapshotWithin returns the newest snapshot of a span that has only wanted changes.
func (r *Repository) snapshotWithin(ctx context.Context, span *Span, wanted []Fork) (Snapshot, error) {
	for _, s := range slices.Backward(span.Snapshots) {
		index, err := r.readIndex(ctx, s)
		if err != nil {
			return s, err
		}
		within := len(index) == len(wanted)
		for p := 0; within && p < len(index); p++ {
			within = index[p].Position.Seq <= wanted[p].Seq && !slices.ContainsFunc(index[p].Included, func(seq space.Seq) bool { return !wanted[p].has(seq) })
		}
		if within {
			return s, nil
		}
	}
	return Snapshot{}, fmt.Errorf("%w (repeat the command)", ErrNotKept)
}
