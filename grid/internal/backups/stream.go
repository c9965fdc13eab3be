package backups

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// queuedSections limits the changes between the stream and the writer, of about 64 KiB a section.
	queuedSections = 128
	// After a batch of less than batchBytes the writer pauses for batchPause. The queue then fills, and the
	// replicas send few large sections instead of one for each write.
	batchBytes = 1 << 20
	batchPause = 50 * time.Millisecond
	// stallTime is how long a mark waits for the next of the changes that it needs.
	stallTime = 20 * time.Second
)

// gapError says why the changes cannot be followed from where the log ends.
type gapError string

const (
	errTrimmed    gapError = "changes were trimmed before they could be written"
	errNewHistory gapError = "the grid was restored or has made a cold start"
	errRolledBack gapError = "the grid lacks changes that the backup has, so it was started from an older copy of its disks"
)

func (e gapError) Error() string { return "a span has ended: " + string(e) }

// changeStream brings the changes of all partitions to a writer. While the writer is blocked, they wait in the
// changelogs.
type changeStream struct {
	writer   *repo.Writer
	sections chan repo.Section
	ended    chan error
}

// follow starts a stream from the writer's positions. It runs in the group until ctx ends.
func follow(ctx context.Context, router *cluster.Router, w *repo.Writer, group *sync.WaitGroup) *changeStream {
	s := &changeStream{writer: w, sections: make(chan repo.Section, queuedSections), ended: make(chan error, 1)}
	request := cluster.FollowRequest{Elements: true}
	for p, at := range w.Positions() {
		request.From = append(request.From, cluster.FollowFrom{Partition: space.PartitionID(p), After: at})
	}
	group.Go(func() {
		s.ended <- router.Follow(ctx, request, func(it cluster.FollowItem) error {
			switch {
			case it.Kind == cluster.FollowReset && it.Reason == "history":
				return errNewHistory
			case it.Kind == cluster.FollowReset:
				return errTrimmed
			case it.Kind != cluster.FollowChanges || len(it.Changes) == 0:
				return nil
			}
			select {
			case s.sections <- repo.NewSection(it.Partition, it.Changes, it.Wall):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	return s
}

// takeBatch writes a section and those that are queued behind it.
func (s *changeStream) takeBatch(ctx context.Context, first repo.Section) error {
	size, err := first.Bytes(), s.writer.Add(ctx, &first)
	for n := len(s.sections); n > 0 && err == nil; n-- {
		next := <-s.sections
		size, err = size+next.Bytes(), s.writer.Add(ctx, &next)
	}
	if err == nil && size < batchBytes {
		backoff.Pause(ctx, batchPause)
	}
	return err
}

// reach writes changes until every partition is at least at a position.
func (s *changeStream) reach(ctx context.Context, through []space.Position) error {
	stalled := time.NewTimer(stallTime)
	defer stalled.Stop()
	for p, at := range s.writer.Positions() {
		if at.History != through[p].History {
			return errNewHistory
		}
		for stalled.Reset(stallTime); s.writer.Seqs()[p] < through[p].Seq; {
			select {
			case next := <-s.sections:
				if err := s.writer.Add(ctx, &next); err != nil {
					return err
				}
				if int(next.Partition) == p {
					stalled.Reset(stallTime)
				}
			case err := <-s.ended:
				return err
			case <-stalled.C:
				return fmt.Errorf("the changes of partition %d have not arrived for %s", p, stallTime)
			}
		}
	}
	return nil
}
