package hotkey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// View is a group as one run of a handler sees it: the applied state, under the uncommitted writes of the batch if
// the call is in one. The home is the partition of the call's routing key.
type View struct {
	ctx context.Context //nolint:containedctx // of the one run that the view is for
	sc  *Scheduler
	l   viewReader
	q   *queuedCall
	p   Partition // the home
	// at is the time of the run. Entries that have expired by then are hidden, and hid has the partitions in which
	// the handler asked for one.
	at  time.Time
	hid []space.PartitionID
	// since is the last change of the home before the run. sinceOthers has that of other partitions before the first read
	// of their archive.
	since       space.Seq
	sinceOthers map[space.PartitionID]space.Seq
	// spans means that the run has used another partition than the home.
	spans bool
	// overlay holds the writes of earlier calls in the batch; it is nil for a call that runs alone.
	// sawOverlay records that the handler read from it, and sawOverlayValue that it read a value
	// rather than a deletion.
	overlay                     *writeOverlay
	sawOverlay, sawOverlayValue bool
	inLane                      bool
	scratch                     []space.Op
	predicted                   []prediction
	run                         *markedRun // set by Predict
	// unsure says why a space that the handler has not found may exist after all. It replaces the result of the run.
	unsure error
}

func (sc *Scheduler) newView(l viewReader, home Partition, q *queuedCall, at time.Time) *View {
	return &View{ctx: q.ctx, sc: sc, l: l, q: q, p: home, at: at, since: home.Changelog().Last()}
}

// Reach reports whether a partition is in the group. A run that has reached another one than the home must set the
// field Home of each of its operations to the partition that it is for.
func (v *View) Reach(id space.PartitionID) bool { return v.partition(id) != nil }

func (v *View) partition(id space.PartitionID) Partition {
	if id == v.q.call.Partition {
		return v.p
	}
	v.spans = true
	return v.l.Partition(id)
}

// Queued reports whether the run is in the queue of a key, so that later calls read its writes.
func (v *View) Queued() bool { return v.overlay != nil }

// Delays reports whether other calls wait for the run, in a queue or in a lane.
func (v *View) Delays() bool { return v.overlay != nil || v.inLane }

// Partitions returns the number of partitions in the grid.
func (v *View) Partitions() int { return len(v.sc.cfg.State().Table) }

// Definition returns the definition of a space by name, or nil if there is none. For an unknown name it
// blocks until the member has refreshed its control state.
func (v *View) Definition(name string) *space.Definition {
	if def, ok := v.sc.cfg.State().Space(name); ok {
		return def
	}
	// The partition may know a space that is not yet in this member's control state.
	for _, def := range v.p.Definitions() {
		if def.Name == name {
			return &def
		}
	}
	// Do not fail the call only because this member's control state is stale.
	err := v.sc.cfg.Refresh(v.ctx)
	if def, ok := v.sc.cfg.State().Space(name); ok {
		return def
	}
	if err != nil {
		v.unsure = rpc.UnsureOfSpace(name, err)
	}
	return nil
}

// Get is GetIn for the home.
func (v *View) Get(id space.ID, key []byte) (space.Entry, space.Code) {
	return v.GetIn(v.q.call.Partition, id, key)
}

// GetIn returns an entry from the overlay, memory or the archive. An expired entry is not found. If the
// archive cannot be read, the code is [space.CodeArchived], and if the partition is not in the group,
// [space.CodeUnprepared].
func (v *View) GetIn(in space.PartitionID, id space.ID, key []byte) (space.Entry, space.Code) {
	if at := v.overlay.get(id, key); at != nil {
		v.sawOverlay = true
		if !at.present {
			return space.Entry{}, space.CodeNotFound
		}
		v.sawOverlayValue = true
		return at.entry, space.OK
	}
	p := v.partition(in)
	if p == nil {
		return space.Entry{}, space.CodeUnprepared
	}
	e, code := p.Get(id, key)
	if code == space.CodeArchived {
		v.noteSince(p)
		found, err := v.l.ReadArchived(v.ctx, p, id, key)
		if err != nil {
			return space.Entry{}, space.CodeArchived
		}
		e, code = found.Entry, found.Code
	}
	if code == space.OK && e.Deadline != space.Never && e.Deadline <= v.Now(in) {
		if !slices.Contains(v.hid, in) {
			v.hid = append(v.hid, in)
		}
		return space.Entry{}, space.CodeNotFound
	}
	return e, code
}

// noteSince records where the changes of a partition begin that may invalidate a read of its archive.
func (v *View) noteSince(p Partition) {
	if _, noted := v.sinceOthers[p.ID()]; noted || p == v.p {
		return
	}
	if v.sinceOthers == nil {
		v.sinceOthers = map[space.PartitionID]space.Seq{}
	}
	v.sinceOthers[p.ID()] = p.Changelog().Last()
}

// FindJob looks for a claimed or delayed entry under a key that GetIn has not found.
func (v *View) FindJob(in space.PartitionID, id space.ID, key []byte) (rpc.FoundJob, error) {
	if v.overlay.has(id, key) {
		return rpc.FoundJob{}, nil
	}
	p := v.partition(in)
	if p == nil {
		return rpc.FoundJob{}, rpc.ErrOtherGroup
	}
	found, err := v.l.FindJob(v.ctx, p, id, key)
	if found.State == space.JobReady { // it has come or expired since GetIn, which the check of its absence decides
		found = rpc.FoundJob{}
	}
	return found, err
}

// Level returns the level of the home.
func (v *View) Level() space.Level { return v.p.Level() }

// Elements returns the structure under a key, or nil if there is none or a command is just changing it. The
// check of the entry's version fails in that case.
func (v *View) Elements(in space.PartitionID, id space.ID, key []byte) *structure.Structure {
	if at := v.overlay.get(id, key); at != nil {
		return at.elements
	}
	p := v.partition(in)
	if p == nil {
		return nil
	}
	e, _ := p.Get(id, key)
	return p.Elements(id, &e)
}

// Now returns the time of the run on a partition's clock.
func (v *View) Now(in space.PartitionID) space.Time { return v.l.Clock(in, v.at) }

// Room returns an empty scratch slice to which the run may append its operations.
func (v *View) Room() []space.Op { return v.scratch }

// Abandon answers the call while its handler is still running. Config.Invoke must then fail with
// [rpc.ErrUnavailable], so that nothing is proposed.
func (v *View) Abandon(err error) { v.q.finish(rpc.Outcome{Err: err}) }

// errNextBatch aborts a run that must be retried in the next batch.
var errNextBatch = fmt.Errorf("%w: a search has to wait for the calls before it", rpc.ErrUnavailable)

// Search returns at most limit matches of one partition, oldest first. If it returns fewer, they were all the matches
// as of the change seq.
//
// In a batch, the search skips entries that earlier calls have taken or changed to no longer match.
// But the claim that there are no further matches cannot be checked against uncommitted writes, which
// have no sequence number. If the overlay affects such a result, Search fails and the call starts the
// next batch.
func (v *View) Search(in space.PartitionID, id space.ID, template, condition []byte, limit int) (found []space.Entry, seq space.Seq, err error) {
	v.q.searches.Store(true)
	v.q.searchesPartitions.Store(true)
	p := v.partition(in)
	if p == nil {
		return nil, 0, rpc.ErrOtherGroup
	}
	filter, err := v.sc.cfg.State().NewFilter(id, template, condition)
	if err == nil {
		err = v.l.EnsureDefined(v.ctx, p, id)
	}
	if err != nil {
		return nil, 0, err
	}
	q := rpc.Match{Space: id, Template: template, Predicate: condition, Limit: limit + v.overlay.count(id), Whole: true}
	var m rpc.Matched
	touched := false
	for more := true; more; m.Entries = nil {
		if m, more, err = v.l.Match(v.ctx, in, q, m); err == nil {
			err = m.Code.Err()
		}
		if err != nil {
			return nil, 0, err
		}
		for _, e := range m.Entries {
			if at := v.overlay.get(id, e.Key); at != nil {
				if touched = true; !at.matches(&filter) {
					continue
				}
				e, _ = v.GetIn(in, id, e.Key)
			}
			if found = append(found, e); len(found) == limit {
				return found, m.Seqs[0], nil
			}
		}
	}
	if touched || v.overlay.matches(id, &filter) {
		return nil, 0, errNextBatch
	}
	return found, m.Seqs[0], nil
}

// maxSkipped limits the uncommitted writes to a space over which an ordered search runs. Its command checks each one that
// it has passed over, so a batch costs the square of their number.
const maxSkipped = 256

// Rank answers a Match that has a Sort. In a batch it raises the limit by the uncommitted writes, none of which
// matches: the caller must read the entries for which Overwritten holds, and leave them out. If one does match, Rank
// fails and the call starts the next batch.
func (v *View) Rank(q rpc.Match) (rpc.Matched, error) {
	v.q.searches.Store(true)
	v.q.searchesPartitions.Store(true)
	filter, err := v.sc.cfg.State().NewFilter(q.Space, q.Template, q.Predicate)
	if err != nil {
		return rpc.Matched{}, err
	}
	skipped := v.overlay.count(q.Space)
	if skipped > maxSkipped || v.overlay.matches(q.Space, &filter) {
		return rpc.Matched{}, errNextBatch
	}
	for _, id := range q.Partitions {
		p := v.partition(id)
		if p == nil {
			return rpc.Matched{}, rpc.ErrOtherGroup
		}
		if err := v.l.EnsureDefined(v.ctx, p, q.Space); err != nil {
			return rpc.Matched{}, err
		}
	}
	q.Sort.Limit += skipped
	m, err := v.l.Rank(v.ctx, q)
	if _, moved := errors.AsType[*rpc.NotLeaderError](err); moved {
		err = rpc.ErrOtherGroup
	}
	return m, err
}

// Overwritten reports whether an earlier call of the batch writes or removes an entry.
func (v *View) Overwritten(id space.ID, key []byte) bool { return v.overlay.has(id, key) }
