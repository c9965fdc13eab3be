package processingunit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// maxAnnouncing limits the dead jobs of a queue that a process announces concurrently.
	maxAnnouncing = 32
	// announcePause is how long after an error a process reads the dead jobs of a queue again.
	announcePause = 5 * time.Second
)

// DeadJob is a job that has died, as the function of [OnDead] gets it.
type DeadJob[T any] struct {
	// ID is that of [Job.ID], without the step of a saga.
	ID string
	// Value includes what the completed steps of a saga have changed.
	Value T
	// Error is the text of the last attempt's error, or says that its process has died.
	Error    string
	Attempts int
	// At is when the last attempt failed or, if its process died, when that was noticed.
	At time.Time
}

// OnDead adds the function that is called for each job of a queue that dies, whether it has run out of attempts, was
// refused for good or has crashed its process. The space must come from [Space]. What handle does through tx commits exactly
// once for each death, also for one from before the unit was deployed. handle itself may be run several times.
//
// The dead job stays for the operator. If it is retried and dies again, that is another death. A retry or a cancel neither
// prevents the call nor waits for it, so handle should check the state that it changes.
//
// The calls are jobs in the space NAME-ondead, and are run as by [Claim] with the default options. After an error, a
// refusal or a panic one is retried, and without attempts left it moves to NAME-ondead-dead.
//
// OnDead panics if the unit has a function for that space already. Deploy fails if another queue has the same dead-letter
// space.
func OnDead[T any](u *Unit, queue *grid.Space[T], handle func(ctx context.Context, tx *grid.Tx, job DeadJob[T]) error) {
	u.addOnDead(u.spaceName(queue), func(ctx context.Context, tx *grid.Tx, job DeadJob[grid.Entry]) error {
		v, err := decodeIn(queue, job.Value) // for each run, which may change it
		if err != nil {
			return err
		}
		return handle(ctx, tx, DeadJob[T]{ID: job.ID, Value: v, Error: job.Error, Attempts: job.Attempts, At: job.At})
	})
}

// addOnDead is OnDead for a function that decodes the job itself.
func (u *Unit) addOnDead(name string, handle func(context.Context, *grid.Tx, DeadJob[grid.Entry]) error) {
	noticeQueue, notices := jobstate.NoticeQueue(name), new(grid.Space[struct{}])
	u.add("space", noticeQueue, func() {
		u.spaces[notices] = noticeQueue
		u.mu.rules = append(u.mu.rules, access.Rule{Right: access.Own, Name: name + "-dead"})
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return prepareNotices(ctx, g, name) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := c.worker(hosting.Claim, noticeQueue, WorkOptions{})
			c.wg.Go(func() { w.keepAnnouncing(name) })
		})
	})
	Claim(u, notices, func(ctx context.Context, notice *Job[struct{}]) error {
		death, value, ok := jobstate.ReadNotice(notice.core.claim.Entry.Value)
		if !ok {
			return fmt.Errorf("the entry does not describe a dead job of queue %q", name)
		}
		f, entry := &death.Failure, grid.Entry{Key: death.Key, Value: value, Kind: grid.Fields}
		job := DeadJob[grid.Entry]{ID: name + "/" + string(death.Key), Value: entry, Error: f.Error, Attempts: f.Attempts, At: f.Last}
		return notice.Done(ctx, func(tx *grid.Tx) error { return handle(ctx, tx, job) })
	}, WorkOptions{})
}

// prepareNotices creates the queue for the notices of another queue's dead jobs.
func prepareNotices(ctx context.Context, g *grid.Grid, name string) error {
	q, err := jobs.Open(ctx, g, name)
	if err != nil {
		return err
	}
	if q.SharesDeadLetters() {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("queue %q shares its dead-letter space with another queue, so OnDead cannot tell its dead jobs", name),
			Hint: "give it one of its own with spacegrid space alter",
		}
	}
	_, err = g.CreateSpace(ctx, space.Definition{Name: jobstate.NoticeQueue(name), Shape: space.ShapeFields})
	if errors.Is(err, grid.ErrSpaceConflict) { // an earlier deployment has set its attempts
		return nil
	}
	return err
}

// keepAnnouncing gives each dead job of a queue its notice, until the unit stops. Every process does that, so none has to
// wait for the lease of another.
func (w *worker) keepAnnouncing(queue string) {
	for w.taking.Err() == nil {
		if err := w.announceDead(queue); err != nil && w.taking.Err() == nil {
			w.task.Log(hosting.Failed, "dead jobs cannot be passed to their function, and are tried again", "queue", queue, "error", err)
		}
		sleep(w.taking, announcePause)
	}
}

// announceDead watches the dead-letter space of a queue, from a snapshot on. After a job has failed to be announced it goes
// on for announcePause, so that this job does not block the others, and then returns the error.
func (w *worker) announceDead(queue string) error {
	q, err := jobs.Open(w.taking, w.g, queue)
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(w.taking)
	defer stop()
	watcher, err := w.g.Watch(watching, q.DeadLetterSpace(), grid.WatchOptions{})
	if err != nil {
		return err
	}
	var announcing errgroup.Group
	announcing.SetLimit(maxAnnouncing)
	for e, err := range watcher.Events(watching) {
		if err != nil {
			return errors.Join(announcing.Wait(), err)
		}
		if e.Kind != grid.Snapshot && e.Kind != grid.Written && e.Kind != grid.Updated || jobstate.Announced(e.Entry.Value) {
			continue
		}
		announcing.Go(func() error {
			if err := q.Announce(w.taking, e.Entry.Key); err != nil {
				time.AfterFunc(announcePause, stop)
				return fmt.Errorf("job %q: %w", e.Entry.Key, err)
			}
			return nil
		})
	}
	return announcing.Wait()
}
