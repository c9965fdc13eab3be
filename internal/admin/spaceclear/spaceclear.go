// Package spaceclear removes all entries of a space, and keeps its definition.
//
// Clearing is not atomic: it works on a page of each partition at a time, so that other requests go on. It removes
// what was written before it began. What it cannot remove is counted in its [Outcome].
package spaceclear

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
)

const (
	// pageEntries is how many entries of a partition one command removes.
	pageEntries = 512
	// maxCancels limits the waiting jobs that are cancelled concurrently.
	maxCancels = 64
	// systemPrefix begins the names of the spaces that hold the grid's own state.
	systemPrefix = "spacegrid."
)

// Outcome says what [Clear] has done.
type Outcome struct {
	Removed int64 `json:"removed"`
	// Claimed counts the jobs that were running or waiting at the end.
	Claimed int64 `json:"claimed"`
	// Left counts the other entries that the space had at the end. They were written or released meanwhile.
	Left int64 `json:"left"`
}

// Check returns why a space must not be cleared, or nil.
func Check(def *space.Definition) error {
	refuse := func(why, hint string) error {
		return &space.Error{Code: space.CodeConflict, Detail: fmt.Sprintf("nothing was removed, because space %q %s", def.Name, why), Hint: hint}
	}
	switch reader := def.Source.Reader; {
	case strings.HasPrefix(def.Name, systemPrefix):
		return refuse("holds the grid's own state", "delete single entries by key")
	case def.Source == space.Source{}:
		return nil
	case def.Source.ReadOnly:
		return refuse("follows a table of reader "+reader, "truncate the table, or first run spacegrid reader remove "+reader)
	default:
		return refuse("would no longer match its table of reader "+reader, "take the entries, which deletes their rows, or first run spacegrid reader remove "+reader)
	}
}

// CheckCause is for a space whose sink treats a cleared entry otherwise than a deleted one, as that of an existing table does. It
// refuses if Clear would have to delete entries by key, which are waiting jobs and all of a space with an archive. It blocks for a
// read of the jobs.
func CheckCause(ctx context.Context, g *grid.Grid, def *space.Definition, sink string) error {
	refuse := func(has string) error {
		return &space.Error{
			Code:   space.CodeConflict,
			Detail: fmt.Sprintf("nothing was removed: space %q has %s, so its entries can only be deleted, and sink %s may then delete rows that a clear keeps", def.Name, has, sink),
			Hint:   "if the rows may go, use spacegrid delete or take; to keep them, first run spacegrid sink remove " + sink,
		}
	}
	switch {
	case def.Archives():
		return refuse("an archive")
	case def.Mode == space.Eventual:
		return nil
	}
	q, err := jobs.Open(ctx, g, def.Name)
	if err != nil {
		return err
	}
	return q.EachHidden(ctx, func(*jobs.Hidden) error { return refuse("jobs that wait or run") })
}

// Clear removes the entries of a space, including structures, archived entries and jobs that wait. It blocks until it
// is done or ctx ends. Call [Check] and [CheckCause] first. After an error, Removed is a lower bound, and the call can be repeated.
func Clear(ctx context.Context, g *grid.Grid, def *space.Definition) (Outcome, error) {
	c := &clearing{g: g, def: def}
	var o Outcome
	var err error
	switch {
	case def.Archives():
		err = c.byKeys(ctx)
	case def.Mode == space.Eventual:
		err = c.byPartitions(ctx)
	default:
		o.Claimed, err = c.withJobs(ctx)
	}
	if o.Removed = c.removed.Load(); err == nil {
		o.Left, err = g.CountAll(ctx, def.ID)
	}
	return o, err
}

// clearing is one call of Clear.
type clearing struct {
	g       *grid.Grid
	def     *space.Definition
	removed atomic.Int64
}

// withJobs clears a space whose entries may be claimed or delayed, and returns how many still are. The waiting jobs go
// first, because one that became due after the partitions were cleared would be missed by both steps.
func (c *clearing) withJobs(ctx context.Context) (claimed int64, _ error) {
	q, err := jobs.Open(ctx, c.g, c.def.Name)
	if err != nil {
		return 0, err
	}
	if err := c.cancelWaiting(ctx, q); err != nil {
		return 0, err
	}
	if err := c.byPartitions(ctx); err != nil {
		return 0, err
	}
	err = q.EachHidden(ctx, func(*jobs.Hidden) error {
		claimed++
		return nil
	})
	return claimed, err
}

func (c *clearing) cancelWaiting(ctx context.Context, q *jobs.Queue) error {
	var cancels errgroup.Group
	cancels.SetLimit(maxCancels)
	err := q.EachHidden(ctx, func(job *jobs.Hidden) error {
		cancels.Go(func() error {
			err := q.Cancel(ctx, job.Key)
			if err == nil {
				c.removed.Add(1)
			} else if errors.Is(err, grid.ErrClaimed) || errors.Is(err, grid.ErrNotFound) { // it is running, or has ended
				return nil
			}
			return err
		})
		return nil
	})
	return cmp.Or(cancels.Wait(), err)
}

// byPartitions lets the partitions remove their entries. Each tells in its first reply at which order number it ends, so
// the loop finishes whatever others write.
func (c *clearing) byPartitions(ctx context.Context) error {
	left, ends := make([]space.PartitionID, c.g.Partitions()), make([]uint64, c.g.Partitions())
	for p := range left {
		left[p] = space.PartitionID(p)
	}
	for b := c.g.NewBatch(); len(left) > 0; b.Reset() {
		for _, p := range left {
			b.DoIn(p, space.Op{Code: space.OpClear, Space: c.def.ID, Limit: pageEntries, Target: ends[p]})
		}
		if err := c.g.Run(ctx, b); err != nil {
			return err
		}
		var again []space.PartitionID
		var failed error
		for at, p := range left {
			r, err := b.Result(at)
			if failed = cmp.Or(failed, err); err == nil && r.Count > 0 {
				c.removed.Add(int64(r.Count))
				again, ends[p] = append(again, p), uint64(r.Version)
			}
		}
		if failed != nil {
			return failed
		}
		left = again
	}
	return nil
}

// byKeys lists the entries and deletes them, because partitions do not know the keys in their archive.
func (c *clearing) byKeys(ctx context.Context) error {
	b := c.g.NewBatch()
	for from, done := (grid.Bookmark{}), false; !done; b.Reset() {
		var entries []grid.Entry
		var err error
		if entries, from, done, err = c.g.Page(ctx, c.def.ID, from, pageEntries); err != nil {
			return err
		}
		for i := range entries {
			b.Do(space.Op{Code: space.OpTake, Space: c.def.ID, Key: entries[i].Key})
		}
		failed := c.g.Run(ctx, b)
		for at := range entries {
			if _, err := b.Result(at); err == nil {
				c.removed.Add(1)
			} else if !errors.Is(err, grid.ErrNotFound) {
				failed = cmp.Or(failed, err)
			}
		}
		if failed != nil {
			return failed
		}
	}
	return nil
}
