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
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	// saveEvery is how often a watch checkpoints its cursor. saveIdleEvery applies while only other
	// spaces change, and is well within the retention of changes.
	saveEvery     = time.Second
	saveIdleEvery = 30 * time.Second
	// deadChangeSpace holds the dead letters of watches.
	deadChangeSpace = access.DeadChangeSpace
)

// cursorPrefix precedes the key of a watch in the key of its cursor.
const cursorPrefix = "cursor/"

// watchPrefix begins the keys of a unit's watches, and of their dead letters.
func watchPrefix(unit string) string { return unit + "/watch/" }

// Change is one change to an entry, as delivered by [Watch].
type Change[T any] struct {
	// Kind is grid.Written, grid.Updated or grid.Removed, or grid.Snapshot for an entry that existed
	// when the watch started or restarted.
	Kind  grid.EventKind
	Key   string
	Value T      // the new value; for a removal, the last one
	Cause string // for a removal: deleted, taken, expired, evicted, cleared or exhausted

	id string
}

// ID identifies the change by space, key and version, and is the same on every delivery. Pass it as
// the idempotency key to the services that you call for the change.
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

// Watch adds a function that receives the changes of a space, in one of the processes that have the
// unit. Changes are delivered one at a time, at least once, and in order within each partition. The
// space must come from [Space].
//
// The watch checkpoints its position in the grid under its name. It starts with a snapshot of the
// existing entries. It starts over with a new snapshot after a cold start, and when it falls behind
// the retention of changes (ten minutes at most). Entries that were removed or overwritten in
// between are then not reported. If every change matters, write a job together with it.
//
// If the space is dropped, the watch logs a warning, waits for a new space of that name and starts
// with its entries. The function is not called for the dropped entries.
//
// A change that fails or does not decode into T blocks later changes until it has used up its
// attempts. It is then written to the space spacegrid.changes-dead.
func Watch[T any](u *Unit, name string, s *grid.Space[T], hear func(ctx context.Context, change Change[T]) error, o WorkOptions) {
	u.addWatch(name, u.spaceName(s), o, func(ctx context.Context, id string, e *grid.Event) (err error) {
		change := Change[T]{Kind: e.Kind, Key: string(e.Entry.Key), Cause: e.Cause, id: id}
		if entry := eventEntry(e); entry.Value != nil {
			if change.Value, err = decodeIn(s, entry); err != nil {
				return err
			}
		}
		return hear(ctx, change)
	})
}

// addWatch is Watch for a function that decodes the event itself.
func (u *Unit) addWatch(name, spaceName string, o WorkOptions, code func(ctx context.Context, id string, e *grid.Event) error) {
	key, o := watchPrefix(u.name)+name, o.withDefaults()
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

// watchWorker runs a Watch. Its cursor is stored in a separate entry from the one it claims, and
// needs no fencing: a late write by a former holder only causes redelivery.
type watchWorker struct {
	*worker
	space, key string
	code       func(ctx context.Context, id string, e *grid.Event) error
	dirty      atomic.Bool // a change was delivered since the last checkpoint
}

func (w *watchWorker) cursorKey() string { return cursorPrefix + w.key }

// runClaimed follows the space for as long as this process holds the claim.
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

// follow delivers changes until ctx ends, the unit stops or the grid fails.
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
	for e, err := range watcher.Events(hosting.WithOptions(reading, hosting.Options{ZeroCopy: true})) {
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
			w.dirty.Store(true) // retry at the next checkpoint
		}
	}
}

// deliver passes an event to the function, with retries. The event is finished if it returns nil.
// Attempts run under ctx, and none starts after reading has ended.
func (w *watchWorker) deliver(ctx, reading context.Context, e *grid.Event) error {
	switch e.Kind {
	case grid.Snapshot, grid.Written, grid.Updated, grid.Removed:
	case grid.Reset:
		w.task.Log(hosting.Overloaded, "a watch cannot resume from its cursor, and restarts with a snapshot", "partition", e.Partition, "cause", e.Cause)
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

// writeDeadLetter stores a change that has used up its attempts.
func (w *watchWorker) writeDeadLetter(ctx context.Context, id string, e *grid.Event, reason error) error {
	dead, err := grid.OpenSpace[deadChange](ctx, w.g, deadChangeSpace)
	if err != nil {
		return err
	}
	letter := deadChange{
		Key: fmt.Sprintf("%s%.16x", watchPrefix(w.unit.name), sha256.Sum256([]byte(w.key+"/"+id))), Watch: w.key, Change: id,
		Removed: e.Kind == grid.Removed, Error: fmt.Sprintf("%.1000s", reason),
	}
	if value := eventEntry(e).Value; len(value) <= space.MaxValueBytes/2 {
		letter.Value = value
	}
	_, err = dead.Write(ctx, letter)
	return err
}
