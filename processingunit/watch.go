package processingunit

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

const (
	// saveEvery is how often a watch notes how far it has come, and saveIdleEvery how often if
	// only other spaces change: well within the time for which changes are kept.
	saveEvery     = time.Second
	saveIdleEvery = 30 * time.Second
	// deadChangeSpace has the changes that watches have given up on.
	deadChangeSpace = "spacegrid.changes-dead"
)

// Change is what has happened to an entry.
type Change[T any] struct {
	// Kind is grid.Written, grid.Updated, grid.Removed, or grid.Snapshot for an entry that was
	// there when the watch began, or began anew.
	Kind  grid.EventKind
	Key   string
	Value T      // as it has become; of a removal, as it was
	Cause string // of a removal: deleted, taken, expired, cleared or exhausted

	id string
}

// ID names the change, the same whenever it comes: the space, the key and the version. Give it
// to whatever is called for the change, as the idempotency key.
func (c Change[T]) ID() string { return c.id }

// deadChange is an entry of deadChangeSpace.
type deadChange struct {
	Key     string `grid:"key,key"`
	Watch   string `grid:"watch"`
	Change  string `grid:"change"`
	Removed bool   `grid:"removed"`
	Value   []byte `grid:"value,omitempty"`
	Error   string `grid:"error"`
}

// Watch adds a function that hears of the changes of a space, in one of the processes that have
// the unit: one at a time, at least once, those of one partition in their order. The space comes
// from [Space]. How far the watch has come is kept in the grid under its name.
//
// It begins with the entries that are there. So it does again after a cold start, and when it is
// further behind than changes are kept, ten minutes at most; what was removed or overwritten
// meanwhile does not come then. Where every single change counts, write a job with it.
//
// If the space is dropped, the watch logs a warning and waits for a new space of that name, whose
// entries it then begins with. The function is not called for the entries that were dropped.
//
// A change that fails, or does not fit T, holds up the others until it has used up its attempts.
// Then it is written to the space spacegrid.changes-dead.
func Watch[T any](u *Unit, name string, s *grid.Space[T], hear func(ctx context.Context, change Change[T]) error, o WorkOptions) {
	spaceName, key, o := u.spaceName(s), u.name+"/watch/"+name, o.withDefaults()
	code := func(ctx context.Context, id string, e *grid.Event) error {
		change := Change[T]{Kind: e.Kind, Key: string(e.Entry.Key), Cause: e.Cause, id: id}
		if entry := eventEntry(e); entry.Value != nil {
			if err := decode(entry, &change.Value); err != nil {
				return err
			}
		}
		return hear(ctx, change)
	}
	u.add("watch", name, func() {
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return ensureTask(ctx, g, key) })
		u.workers = append(u.workers, func(c *workerPool) {
			w := &watchWorker{worker: c.worker(hosting.Watch, name, o), space: spaceName, key: key, code: code}
			c.wg.Go(func() { w.runSingleton(key, w.runClaimed) })
		})
	})
}

// eventEntry returns the entry that an event is about.
func eventEntry(e *grid.Event) grid.Entry {
	if e.Kind == grid.Removed {
		return e.Before
	}
	return e.Entry
}

// watchWorker is a Watch at work. Its cursor lies beside the entry that it has claimed, and needs no
// fence: one that a former holder writes late only makes changes come again.
type watchWorker struct {
	*worker
	space, key string
	code       func(ctx context.Context, id string, e *grid.Event) error
	dirty      atomic.Bool // of a change, since the cursor was saved
}

func (w *watchWorker) cursorKey() string { return "cursor/" + w.key }

// runClaimed follows the space for as long as this process has the claim.
func (w *watchWorker) runClaimed(c *grid.Claim) {
	ctx, cancel := context.WithCancelCause(w.working)
	defer cancel(nil)
	release := w.keepAlive(c, cancel)
	err := w.follow(ctx)
	release()
	w.releaseClaim(c, grid.NackOptions{Uncounted: true})
	if errors.Is(err, grid.ErrNoSpace) {
		w.task.Log(hosting.Failed, "the space of a watch was dropped; the watch waits for a new one of that name", "space", w.space)
		sleep(w.taking, retryPause)
		return
	}
	w.idle(err)
}

// follow hands changes over until ctx ends, the unit stops or the grid fails.
func (w *watchWorker) follow(ctx context.Context) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(w.taking, stop)()
	tasks, err := grid.OpenSpace[taskEntry](reading, w.g, taskSpace)
	if err != nil {
		return err
	}
	saved, err := tasks.Read(reading, w.cursorKey())
	if err != nil && !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	watcher, err := w.g.Watch(reading, w.space, grid.WatchOptions{From: saved.Cursor})
	if errors.Is(err, grid.ErrInvalid) { // the cursor is of another space
		w.task.Log(hosting.Overloaded, "the space of a watch was dropped and created again; the watch begins with the entries of the new one", "space", w.space)
		watcher, err = w.g.Watch(reading, w.space, grid.WatchOptions{})
	}
	if err != nil {
		return err
	}
	var saving sync.WaitGroup
	saving.Go(func() {
		for last := time.Now(); sleep(reading, saveEvery); {
			if w.dirty.Swap(false) || time.Since(last) >= saveIdleEvery {
				w.save(tasks, watcher)
				last = time.Now()
			}
		}
	})
	defer func() {
		stop()
		saving.Wait()
		if !errors.Is(context.Cause(ctx), grid.ErrFenced) {
			w.save(tasks, watcher)
		}
	}()
	for e, err := range watcher.Events(hosting.WithZeroCopy(reading)) {
		if err == nil {
			err = reading.Err()
		}
		if err == nil {
			err = w.deliver(ctx, reading, &e)
		}
		if err != nil {
			return err
		}
		watcher.Settle(&e)
		if e.Kind != grid.Mark {
			w.dirty.Store(true)
		}
	}
	return reading.Err()
}

func (w *watchWorker) save(tasks *grid.Space[taskEntry], watcher *grid.Watcher) {
	if cursor := watcher.Settled(); cursor != "" {
		if _, err := tasks.Write(w.leaving, taskEntry{Key: w.cursorKey(), Cursor: cursor}); err != nil {
			w.dirty.Store(true) // so that it is tried again
		}
	}
}

// deliver is done with an event when it returns nil. An attempt runs under ctx; none begins after
// the end of reading.
func (w *watchWorker) deliver(ctx, reading context.Context, e *grid.Event) error {
	switch e.Kind {
	case grid.Snapshot, grid.Written, grid.Updated, grid.Removed:
	case grid.Reset:
		w.task.Log(hosting.Overloaded, "a watch cannot go on where it was, and begins anew with the entries that are there", "partition", e.Partition, "cause", e.Cause)
		return nil
	default:
		return nil
	}
	id := fmt.Sprintf("%s/%s/%d", w.space, e.Entry.Key, e.Seq)
	for n := 1; ; n++ {
		_, err := w.attempt(ctx, id, func(ctx context.Context) error { return w.code(ctx, id, e) })
		switch {
		case err == nil:
			return nil
		case n >= w.options.Attempts && ctx.Err() == nil:
			return w.writeDeadLetter(ctx, id, e, err)
		case !sleep(reading, w.retryDelay(n-1)):
			return reading.Err()
		}
	}
}

// writeDeadLetter keeps a change that has used up its attempts.
func (w *watchWorker) writeDeadLetter(ctx context.Context, id string, e *grid.Event, reason error) error {
	dead, err := grid.OpenSpace[deadChange](ctx, w.g, deadChangeSpace)
	if err != nil {
		return err
	}
	letter := deadChange{
		Key: fmt.Sprintf("%.16x", sha256.Sum256([]byte(w.key+"/"+id))), Watch: w.key, Change: id,
		Removed: e.Kind == grid.Removed, Error: fmt.Sprintf("%.1000s", reason),
	}
	if value := eventEntry(e).Value; len(value) <= space.MaxValueBytes/2 {
		letter.Value = value
	}
	_, err = dead.Write(ctx, letter)
	return err
}
