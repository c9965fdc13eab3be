// Package catchup brings a sink of a restored grid to the restored state, with changes from the backup.
//
// A restored partition has no changelog, so what a sink lacked at the time of the backup is only in the backup's log. [Run]
// feeds that to the sink through a pump of its own, so filters, dead letters and the commit order work as always. The sink
// then stands at the origin of each partition's new history, where the grid's pumps continue.
package catchup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// bufferBytes is the size of the undelivered changes above which no more are read.
	bufferBytes = 32 << 20
	// pollEvery is the interval between two looks at the pump.
	pollEvery = 20 * time.Millisecond
	// maxFailures is the number of failed calls in a row after which Run gives up, so that its caller reports the cause.
	maxFailures = 3
	// probeTime limits the question how far the sink has come in one partition.
	probeTime = 30 * time.Second
)

// The reasons why a sink cannot catch up. Repeating Run does not help.
var (
	ErrAhead     = errors.New("the sink is newer than the restored grid")
	ErrUnrelated = errors.New("the sink was written by another grid, or by this one before an earlier restore or cold start")
	ErrResync    = errors.New("the sink takes no more changes without a resync")
)

// Run blocks until a sink has all that was restored. cfg is that of the sink's pump; its Ordering only needs to be non-nil for an
// ordered sink. epoch must be above that of earlier calls, and above the number of elections that the old grid has had.
//
// It writes nothing if it fails with ErrAhead, ErrUnrelated or repo.ErrNotKept. It does nothing for a sink that is empty or keeps
// no watermarks.
func Run(ctx context.Context, restored *repo.Restored, cfg datapump.Config, epoch space.Epoch) (err error) {
	stored, err := probe(ctx, cfg.Sink, len(restored.Forks))
	if err == nil {
		err = compare(restored.Forks, stored)
	}
	if err != nil {
		return err
	}
	f, after := newFeeder(restored.Forks, stored, epoch)
	if cfg.Ordering != nil {
		cfg.Ordering = &datapump.Ordering{Sink: cfg.Ordering.Sink, Leaders: f}
	}
	cfg.Owns, cfg.HeldBack = nil, nil
	if f.empty && cfg.Ordering != nil {
		return nil // some partition needs a snapshot, and those have no order
	}
	pump, err := datapump.Open(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pump.Close()) }()
	f.pump.Store(pump)
	err = restored.Replay(ctx, after, func(step *repo.Step) error {
		if err := f.add(step); err != nil {
			return err
		}
		return await(ctx, f, func() bool { return f.buffered() < bufferBytes || f.drained() })
	})
	if err != nil {
		return err
	}
	if err := f.finish(); err != nil {
		return err
	}
	return await(ctx, f, f.drained)
}

// probe returns where a sink stands in each partition, or the zero Position. It offers a history that nobody has, which a
// sink refuses without a change and with its own position.
func probe(ctx context.Context, sink datapump.Sink, partitions int) ([]space.Position, error) {
	stored := make([]space.Position, partitions)
	for p := range stored {
		fence := datapump.Fence{Partition: space.PartitionID(p)}
		rand.Read(fence.History[:])
		rand.Read(fence.Origin.History[:])
		limited, cancel := context.WithTimeout(ctx, probeTime)
		_, err := sink.Fence(limited, fence)
		cancel()
		if foreign, ok := errors.AsType[*datapump.ForeignError](err); ok {
			stored[p] = foreign.Stored
		} else if err != nil {
			return nil, err
		}
	}
	return stored, nil
}

// compare fails unless the restore has every change that the sink has.
func compare(forks []repo.Fork, stored []space.Position) error {
	var ahead space.Seq
	for p, at := range stored {
		switch f := &forks[p]; {
		case at.History == f.History:
			ahead += at.Seq - min(at.Seq, f.Seq)
		case !at.History.IsZero() && at.History != f.Position().History:
			return ErrUnrelated
		}
	}
	if ahead > 0 {
		return fmt.Errorf("%w, by up to %d changes", ErrAhead, ahead)
	}
	return nil
}

// await blocks until done reports true, or the pump is in trouble.
func await(ctx context.Context, f *feeder, done func() bool) error {
	for f.trim(); !done(); f.trim() {
		status := f.pump.Load().Status()
		if status.Failures >= maxFailures && status.Err != nil {
			return status.Err
		}
		for i := range status.Partitions {
			switch p := &status.Partitions[i]; {
			case p.State == datapump.Resyncing, p.State == datapump.Stopped:
				return fmt.Errorf("%w: %w", ErrResync, cmp.Or(p.Err, errNoSnapshot))
			case p.Retries >= maxFailures && p.Err != nil && !isRefusal(p.Err):
				return p.Err
			}
		}
		if !backoff.Pause(ctx, pollEvery) {
			return ctx.Err()
		}
	}
	return nil
}

// isRefusal reports whether the sink has refused a change. The pump retries that for a while, and then makes a dead letter.
func isRefusal(err error) bool {
	_, refused := errors.AsType[*datapump.RefusedError](err)
	return refused
}
