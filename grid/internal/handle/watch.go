package handle

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// EventKind is the type of an event.
type EventKind uint8

// The kinds of events.
const (
	// Snapshot is an entry that existed when the watch began.
	Snapshot EventKind = iota
	// SnapshotEnd means that every partition's snapshot is complete. Changes from partitions that
	// finished earlier may arrive before it. In a watch without a snapshot, it means that every
	// partition has responded.
	SnapshotEnd
	// Written, Updated and Removed are changes: see space.ChangeOp.
	Written
	Updated
	Removed
	// Matched and Unmatched are updates after which the entry starts or stops matching the watch's
	// filter. In spaces that do not hold fields the previous value is unknown, so every update to a
	// non-matching value is Unmatched, and none is Matched.
	Matched
	Unmatched
	// Claimed means that a claim hides the entry. Released means that it is visible again, with a new
	// version and one more attempt. Both need WatchOptions.Claims; otherwise a release is reported as
	// an update.
	Claimed
	Released
	// Reset means that the consumer must discard what it has of one partition. Cause gives the reason.
	// A new snapshot of the partition follows.
	Reset
	// Mark means that nothing relevant happened, but the watch's Cursor has advanced.
	Mark
	// Dropped means that the space is gone, with all its entries in one partition. Only WatchSpaces
	// reports it; a watcher from Watch ends with ErrNoSpace instead.
	Dropped
	// SnapshotElement is an element of a structure whose Snapshot event has come before, though not always directly.
	// It and the following kinds need WatchOptions.Elements.
	SnapshotElement
	// ElementPut, ElementRemoved and ElementsRemoved are changes of elements. The Written or Updated of their structure
	// follows in the same command. Removed stands for the removal of all elements.
	ElementPut
	ElementRemoved
	ElementsRemoved
)

// Event is one notification from a watcher. The events of a partition arrive in commit order,
// without gaps or duplicates.
type Event struct {
	Kind      EventKind
	Space     string // the space's name; set only by WatchSpaces
	Partition space.PartitionID
	Seq       space.Seq // of the change; for a Snapshot, the entry's version
	Cause     string    // Removed: deleted, taken, expired, evicted, cleared, exhausted or replaced; Reset: why
	Entry     Entry     // Removed, Claimed: only the key
	Before    Entry     // the previous entry, in spaces of fields; Value is nil if it is unknown or there was none
	Previous  Version   // the previous version; 0 if there was none
	More      bool      // further events of the same command follow
	// Element is set in the events of elements. Their Entry has only the Key and Kind of the structure.
	Element *EventElement
}

// WatchOptions set where a watch starts and what it reports.
type WatchOptions struct {
	// From resumes at a cursor from an earlier watch of the same space, on any member. If it is empty,
	// the watch starts with a snapshot, unless Now is set.
	From Cursor
	// Now skips the snapshot.
	Now bool
	// Template and Where filter the events: a change is reported if the entry matches both, either
	// before or after it. In spaces that do not hold fields, all removals are reported, because the
	// removed value is unknown.
	Template typed.Template
	Where    typed.Condition
	// Claims also reports claims and releases.
	Claims bool
	// Elements also reports the elements of lists, sets, sorted sets, maps and streams. Without it a structure is one
	// entry, whose Kind says what it is and whose Value is opaque. A watch with a filter reports no structures.
	Elements bool
	// Consistent makes the initial snapshot one moment of all partitions, as [QueryOptions].Consistent
	// does, and no change arrives before SnapshotEnd. It has no effect with From or Now, or on the snapshot
	// after a later Reset. The changes of a transaction still arrive partition by partition.
	//
	// A transaction that was committing at that moment is in the snapshot. If you resume from a cursor
	// of the first milliseconds, its changes may be reported once more.
	Consistent bool
}

// Watcher is a subscription to the changes of a space. It is not safe for concurrent use, except
// where a method says so.
type Watcher struct {
	h         *Handle
	scope     *watchScope
	filter    space.Filter
	claims    bool
	req       rpc.FollowRequest
	positions []watchPosition // by partition
	ready     int             // number of positions that are ready
	settled   settledPosition
	scratch   []Event

	consistent bool                       // the watch starts with a snapshot of the grid
	droppedIn  map[space.PartitionID]bool // partitions that have dropped the watch's only space
}

// watchPosition is a watch's position in one partition.
type watchPosition struct {
	at    space.Position
	last  space.Seq // no change between last and at concerned the watch
	known bool      // at is set, from a cursor or after a snapshot
	ready bool      // the partition has responded and finished its snapshot
}

// Watch implements grid.Grid.Watch.
func (h *Handle) Watch(ctx context.Context, spaceName string, o WatchOptions) (*Watcher, error) {
	def, err := h.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	template, condition, err := typed.FilterFor(&def, o.Where.And(o.Template))
	if err == nil {
		err = h.NeedLevelFor(ctx, condition)
	}
	if err != nil {
		return nil, err
	}
	return h.watch(def, template, condition, o)
}

// watch implements Watch for a resolved space and an encoded filter.
func (h *Handle) watch(def space.Definition, template, condition []byte, o WatchOptions) (*Watcher, error) {
	filter, err := space.NewFilter(template, condition)
	if err != nil {
		return nil, err
	}
	return h.newWatcher(newScope(def), filter, o)
}

func (h *Handle) newWatcher(of *watchScope, filter space.Filter, o WatchOptions) (w *Watcher, err error) {
	w = &Watcher{h: h, scope: of, filter: filter, claims: o.Claims, positions: make([]watchPosition, h.Partitions())}
	w.consistent = o.Consistent && o.From == "" && !o.Now
	if o.From != "" {
		if err = o.From.decode(of.ids(), of.all, w.positions); err != nil {
			return nil, err
		}
	}
	w.req = rpc.FollowRequest{Space: of.single(), From: make([]rpc.FollowFrom, len(w.positions))}
	w.req.Elements = o.Elements && filter.All()
	w.req.SkipArchive = of.unwatchedArchives(h.Router.State())
	for p := range w.positions {
		w.req.From[p] = rpc.FollowFrom{Partition: space.PartitionID(p), After: w.positions[p].at, Now: o.Now}
	}
	w.settled.positions = slices.Clone(w.positions)
	return w, nil
}

// Cursor returns the position after the last event that Events has yielded. You can store it and
// resume from it on any member. It is empty until every partition has finished its snapshot.
func (w *Watcher) Cursor() Cursor { return w.cursor(w.scope.ids(), w.positions) }

// Events yields events until ctx ends, you break out of the loop, or the watch fails. A failed
// watch yields its error last.
func (w *Watcher) Events(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		yield = w.h.yieldOwnEvents(ctx, yield)
		left := false // the consumer has left the loop
		err := w.follow(ctx, func(it rpc.FollowItem) error {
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
		// Never call yield after the loop has exited, even if the stream also ended for another reason.
		if !left {
			yield(Event{}, err)
		}
	}
}

// errLeft ends a stream whose reader has left the loop.
var errLeft = errors.New("grid: the loop over a watch was left")

// item turns one item into events.
func (w *Watcher) item(ctx context.Context, it rpc.FollowItem, yield func(Event) bool) bool {
	p, x := it.Partition, &w.positions[it.Partition]
	switch it.Kind {
	case rpc.FollowReset:
		if x.ready {
			w.ready--
		}
		*x = watchPosition{}
		return yield(Event{Kind: Reset, Partition: p, Cause: it.Reason})
	case rpc.FollowEntries:
		about, ok := w.spaceInfo(ctx, it.Space)
		if !ok {
			about, ok = w.recreatedSpaceInfo(ctx, it.Space)
		}
		if !ok {
			return true
		}
		for _, e := range it.Entries {
			if w.filter.Matches(e.Kind, e.Value) &&
				!yield(Event{Kind: Snapshot, Space: about.name, Partition: p, Seq: e.Version, Entry: typed.EntryOf(e)}) {
				return false
			}
		}
		return snapshotElements(&it, about.name, yield)
	case rpc.FollowReady:
		again := x.ready // the stream has resumed on another member
		*x = watchPosition{at: it.Position, last: max(x.last, it.Position.Seq), known: true, ready: true}
		if again {
			break
		}
		if w.ready++; w.ready == len(w.req.From) { // the request may cover only some partitions
			return yield(Event{Kind: SnapshotEnd, Partition: p})
		}
	case rpc.FollowChanges:
		return w.changes(ctx, it, yield)
	}
	return true
}

func (w *Watcher) changes(ctx context.Context, it rpc.FollowItem, yield func(Event) bool) bool {
	events := w.classifyAll(ctx, it.Changes)
	x, reported := &w.positions[it.Partition], false
	for i := range it.Changes {
		c := &it.Changes[i]
		e := events[i]
		// The cursor advances with the yielded events, but never into the middle of a command: it moves
		// past the whole command with its last event.
		if !e.More {
			x.at = space.Position{History: it.Position.History, Seq: c.Seq + space.Seq(c.More)}
		}
		if c.Op == space.Defined {
			w.scope.defined(c.Space, it.Partition, len(w.req.From))
		}
		if e.Kind == Mark || e.Kind == Dropped && (!w.noteDrop(it.Partition, c.Space) || !w.scope.named) {
			continue
		}
		e.Partition, e.Seq, e.Previous = it.Partition, c.Seq, c.Previous
		e.Entry = Entry{Key: c.Key, Value: c.Value, Kind: c.Kind, Version: c.Seq, Deadline: c.Deadline}
		if e.Kind == Removed {
			e.Cause = c.Cause.String()
		}
		if c.Op.OfElements() {
			e.setElement(c)
		}
		if c.Before != nil {
			e.Before = Entry{Key: c.Key, Value: c.Before, Kind: space.KindFields, Version: c.Previous}
		}
		x.last, reported = max(x.last, c.Seq), true
		if !yield(e) {
			return false
		}
	}
	x.at = it.Position
	return reported || yield(Event{Kind: Mark, Partition: it.Partition, Seq: it.Position.Seq})
}

// classifyAll returns an event for each change, with only Kind, Space and More set. Changes that
// are not reported get a Mark.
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
	more := false // the command has a later event
	for i := range slices.Backward(changes) {
		more = more && changes[i].More > 0
		events[i].More = more
		more = more || events[i].Kind != Mark
	}
	w.scratch = events
	return events
}

// classify returns the kind of event for a change, or false if the watch does not report it.
func (w *Watcher) classify(c *space.Change, shape space.Shape) (EventKind, bool) {
	if c.Kind.IsStructure() {
		return w.classifyStructure(c)
	}
	known := shape == space.ShapeFields // the previous value, if any, is known
	before := !known || c.Before != nil && w.filter.Matches(space.KindFields, c.Before)
	after := w.filter.Matches(c.Kind, c.Value)
	switch c.Op {
	case space.Written:
		return Written, after
	case space.Removed:
		return Removed, before
	case space.Claimed:
		return Claimed, w.claims && !private.Space.EditsClaim(c) && (c.Before == nil || before)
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

// yieldOwnEvents wraps the body of a loop over events.
func (h *Handle) yieldOwnEvents(ctx context.Context, yield func(Event, error) bool) func(Event, error) bool {
	if !h.CopiesFor(ctx) {
		return yield
	}
	return func(e Event, err error) bool {
		e.Entry, e.Before, e.Element = typed.Detach(e.Entry), typed.Detach(e.Before), e.Element.detach()
		return yield(e, err)
	}
}
