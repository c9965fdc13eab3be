package grid

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// EventKind says what an event is about.
type EventKind uint8

// The kinds of events.
const (
	// Snapshot: an entry that was there when the watch began.
	Snapshot EventKind = iota
	// SnapshotEnd: every partition's snapshot is complete; changes follow. (Those
	// of partitions that were complete earlier may have come before.) In a watch
	// without a snapshot it says that every partition has answered.
	SnapshotEnd
	// Written, Updated, Removed: a change, see space.ChangeOp.
	Written
	Updated
	Removed
	// Matched and Unmatched: an update by which the entry came to match the
	// watch's template, or ceased to. Where the value before is not known, in
	// spaces that do not hold fields, every update to a value that does not
	// match is Unmatched, and none is Matched.
	Matched
	Unmatched
	// Claimed and Released: a claim hides the entry; it is there again, with a
	// new version and one more attempt. They come only if asked for; otherwise
	// a release is an update.
	Claimed
	Released
	// Reset: what the watcher has of one partition is void, for Cause; entries
	// of a snapshot follow and replace it.
	Reset
	// Mark: nothing happened; Cursor of the watch has moved on.
	Mark
	// Dropped: the space is gone, and all entries that it had in one partition. It
	// comes from WatchSpaces only; a watch from Watch ends with ErrNoSpace instead.
	Dropped
)

// Event is one thing that a watcher sees. Events of one partition come in the
// order of commit, without gap and without repetition.
type Event struct {
	Kind      EventKind
	Space     string // the name; only from WatchSpaces
	Partition space.PartitionID
	Seq       space.Seq // of the change; of a Snapshot the version of the entry
	Cause     string    // Removed: deleted, taken, expired, cleared or exhausted; Reset: why
	Entry     Entry     // Removed, Claimed: only the key
	Before    Entry     // the entry before a change, in spaces of fields; its Value is nil if it is not known or there was none
	Previous  Version   // the version before; 0 if there was none
	More      bool      // further events of the same command follow
}

// WatchOptions say where a watch begins and what it is about.
type WatchOptions struct {
	// From continues at a cursor that an earlier watch of the same space had
	// reached, on any member. Empty begins with a snapshot, unless Now is set.
	From Cursor
	// Now leaves the snapshot out.
	Now bool
	// Template and Where leave out what has nothing to do with entries that match
	// both: a change is reported if the entry matched before or matches after it.
	// Removals in spaces that do not hold fields are all reported: what the entry
	// was is not known any more.
	Template Template
	Where    Condition
	// Claims reports claims and releases too.
	Claims bool
}

// Watcher follows what happens in a space. It is used by one goroutine.
type Watcher struct {
	g         *Grid
	scope     *watchScope
	filter    space.Filter
	claims    bool
	req       cluster.FollowRequest
	positions []watchPosition // by partition
	ready     int             // how many of them are
	settled   settledPosition
	scratch   []Event

	droppedIn map[space.PartitionID]bool // where the only space of the watch is gone
}

// watchPosition is where a watch stands in one partition.
type watchPosition struct {
	at    space.Position
	last  space.Seq // between this and at nothing was for the watch
	known bool      // there is a position: from a cursor, or behind a snapshot
	ready bool      // the partition has answered, with all of its snapshot
}

// Watch prepares to follow a space. It fails with ErrInvalid if the cursor is
// not one of this space and grid.
//
// The snapshot includes the archived entries of a space with a memory limit. If the space
// is dropped, [Watcher.Events] yields the changes up to the drop and then ErrNoSpace; a new
// space of the same name needs a new watch.
func (g *Grid) Watch(ctx context.Context, spaceName string, o WatchOptions) (*Watcher, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	template, condition, err := filterFor(&def, o.Where.And(o.Template))
	if err != nil {
		return nil, err
	}
	return g.watch(def, template, condition, o)
}

// watch is Watch once the space and the parts of the filter are known.
func (g *Grid) watch(def space.Definition, template, condition []byte, o WatchOptions) (*Watcher, error) {
	filter, err := space.NewFilter(template, condition)
	if err != nil {
		return nil, err
	}
	return g.newWatcher(newScope(def), filter, o)
}

func (g *Grid) newWatcher(of *watchScope, filter space.Filter, o WatchOptions) (w *Watcher, err error) {
	w = &Watcher{g: g, scope: of, filter: filter, claims: o.Claims, positions: make([]watchPosition, g.Partitions())}
	if o.From != "" {
		if err = o.From.decode(of.ids(), of.all, w.positions); err != nil {
			return nil, err
		}
	}
	w.req = cluster.FollowRequest{Space: of.single(), From: make([]cluster.FollowFrom, len(w.positions))}
	w.req.SkipArchive = of.unwatchedArchives(g.router.State())
	for p := range w.positions {
		w.req.From[p] = cluster.FollowFrom{Partition: space.PartitionID(p), After: w.positions[p].at, Now: o.Now}
	}
	w.settled.positions = slices.Clone(w.positions)
	return w, nil
}

// Cursor returns the position after the last event that Events has yielded. It
// may be kept and continued on any member. It is empty until every partition is
// past its snapshot.
func (w *Watcher) Cursor() Cursor { return w.cursor(w.scope.ids(), w.positions) }

// Events yields events until ctx ends, the loop is left, or the watch fails; the
// last event of a failed watch comes with the error.
func (w *Watcher) Events(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		yield = w.g.yieldOwnEvents(ctx, yield)
		left := false // the loop
		err := w.g.router.Follow(ctx, w.req, func(it cluster.FollowItem) error {
			left = left || !w.item(ctx, it, func(e Event) bool { return yield(e, nil) })
			if left {
				return errLeft
			}
			if w.settle(it.Partition); w.onlySpaceGone() {
				return errSpaceDropped
			}
			return nil
		})
		if errors.Is(err, errSpaceDropped) {
			err = w.droppedError(ctx)
		}
		// A loop that was left may not be given anything more, whatever else
		// ended the stream at the same time.
		if !left {
			yield(Event{}, err)
		}
	}
}

// errLeft ends a stream whose reader has left the loop.
var errLeft = errors.New("grid: the loop over a watch was left")

// item turns one item into events.
func (w *Watcher) item(ctx context.Context, it cluster.FollowItem, yield func(Event) bool) bool {
	p, x := it.Partition, &w.positions[it.Partition]
	switch it.Kind {
	case cluster.FollowReset:
		if x.ready {
			w.ready--
		}
		*x = watchPosition{}
		return yield(Event{Kind: Reset, Partition: p, Cause: it.Reason})
	case cluster.FollowEntries:
		about, ok := w.spaceInfo(ctx, it.Space)
		if !ok {
			about, ok = w.recreatedSpaceInfo(ctx, it.Space)
		}
		if !ok {
			return true
		}
		for _, e := range it.Entries {
			if w.filter.Matches(e.Kind, e.Value) &&
				!yield(Event{Kind: Snapshot, Space: about.name, Partition: p, Seq: e.Version, Entry: entryOf(e)}) {
				return false
			}
		}
	case cluster.FollowReady:
		again := x.ready // a stream has gone on at another member
		*x = watchPosition{at: it.Position, last: it.Position.Seq, known: true, ready: true}
		if again {
			break
		}
		if w.ready++; w.ready == len(w.req.From) { // which may ask for some partitions only
			return yield(Event{Kind: SnapshotEnd, Partition: p})
		}
	case cluster.FollowChanges:
		return w.changes(ctx, it, yield)
	}
	return true
}

func (w *Watcher) changes(ctx context.Context, it cluster.FollowItem, yield func(Event) bool) bool {
	events := w.classifyAll(ctx, it.Changes)
	x, reported := &w.positions[it.Partition], false
	for i := range it.Changes {
		c := &it.Changes[i]
		e := events[i]
		// The cursor moves with what is yielded, and not into a command: with the last
		// event of one it moves behind all of it.
		if !e.More {
			x.at = space.Position{History: it.Position.History, Seq: c.Seq + space.Seq(c.More)}
		}
		if e.Kind == Mark || e.Kind == Dropped && (!w.noteDrop(it.Partition, c.Space) || !w.scope.named) {
			continue
		}
		e.Partition, e.Seq, e.Previous = it.Partition, c.Seq, c.Previous
		e.Entry = Entry{Key: c.Key, Value: c.Value, Kind: c.Kind, Version: c.Seq, Deadline: c.Deadline}
		if e.Kind == Removed {
			e.Cause = c.Cause.String()
		}
		if c.Before != nil {
			e.Before = Entry{Key: c.Key, Value: c.Before, Kind: Fields, Version: c.Previous}
		}
		x.last, reported = c.Seq, true
		if !yield(e) {
			return false
		}
	}
	x.at = it.Position
	return reported || yield(Event{Kind: Mark, Partition: it.Partition, Seq: it.Position.Seq})
}

// classifyAll returns an event for each change, with nothing but Kind, Space and More:
// a Mark for those that are not reported.
func (w *Watcher) classifyAll(ctx context.Context, changes []space.Change) []Event {
	events := w.scratch[:0]
	for i := range changes {
		e := Event{Kind: Mark}
		w.scope.learn(&changes[i])
		if about, ok := w.spaceInfo(ctx, changes[i].Space); ok {
			if kind, ok := w.classify(&changes[i], about.shape); ok {
				e = Event{Kind: kind, Space: about.name}
			}
		}
		events = append(events, e)
	}
	more := false // the command has an event further on
	for i := range slices.Backward(changes) {
		more = more && changes[i].More > 0
		events[i].More = more
		more = more || events[i].Kind != Mark
	}
	w.scratch = events
	return events
}

// classify says what a change is to this watch; false if nothing.
func (w *Watcher) classify(c *space.Change, shape space.Shape) (EventKind, bool) {
	known := shape == space.ShapeFields // the value before is, if there was one
	before := !known || c.Before != nil && w.filter.Matches(space.KindFields, c.Before)
	after := w.filter.Matches(c.Kind, c.Value)
	switch c.Op {
	case space.Written:
		return Written, after
	case space.Removed:
		return Removed, before
	case space.Claimed:
		return Claimed, w.claims && (c.Before == nil || before)
	case space.Released:
		if w.claims {
			return Released, after || before
		}
	case space.Updated:
	case space.Dropped:
		return Dropped, true
	default:
		return 0, false
	}
	switch {
	case before && after:
		return Updated, true
	case after:
		return Matched, true
	}
	return Unmatched, before
}
