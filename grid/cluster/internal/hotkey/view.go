package hotkey

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// View is a partition as one run of a handler sees it: the applied state, under the uncommitted
// writes of the batch if the call is in one.
type View struct {
	ctx context.Context //nolint:containedctx // of the one run that the view is for
	sc  *Scheduler
	l   viewReader
	q   *queuedCall
	p   Partition
	// now is the leader's time on the partition's clock. Entries that have expired by then are
	// hidden, and hid records that the handler asked for one.
	now space.Time
	hid atomic.Bool
	// overlay holds the writes of earlier calls in the batch; it is nil for a call that runs alone.
	// sawOverlay records that the handler read from it, and sawOverlayValue that it read a value
	// rather than a deletion.
	overlay                     *writeOverlay
	sawOverlay, sawOverlayValue atomic.Bool
	scratch                     []space.Op
	predicted                   []prediction
	run                         *markedRun // set by Predict
}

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
	if v.sc.cfg.Refresh(v.ctx) == nil {
		if def, ok := v.sc.cfg.State().Space(name); ok {
			return def
		}
	}
	return nil
}

// Get returns an entry from the overlay, memory or the archive. An expired entry is not found. If the
// archive cannot be read, the code is [space.CodeArchived].
func (v *View) Get(id space.ID, key []byte) (space.Entry, space.Code) {
	if at := v.overlay.get(id, key); at != nil {
		v.sawOverlay.Store(true)
		if !at.present {
			return space.Entry{}, space.CodeNotFound
		}
		v.sawOverlayValue.Store(true)
		return at.entry, space.OK
	}
	e, code := v.p.Get(id, key)
	if code == space.CodeArchived {
		found, err := v.l.ReadArchived(v.ctx, v.p, id, key)
		if err != nil {
			return space.Entry{}, space.CodeArchived
		}
		e, code = found.Entry, found.Code
	}
	if code == space.OK && e.Deadline != space.Never && e.Deadline <= v.now {
		v.hid.Store(true)
		return space.Entry{}, space.CodeNotFound
	}
	return e, code
}

// FindJob looks for a claimed or delayed entry under a key that Get has not found.
func (v *View) FindJob(id space.ID, key []byte) (rpc.FoundJob, error) {
	if v.overlay.has(id, key) {
		return rpc.FoundJob{}, nil
	}
	found, err := v.l.FindJob(v.ctx, v.p, id, key)
	if found.State == space.JobReady { // it has come or expired since Get, which the check of its absence decides
		found = rpc.FoundJob{}
	}
	return found, err
}

// Level returns the level of the partition.
func (v *View) Level() space.Level { return v.p.Level() }

// Elements returns the structure under a key, or nil if there is none or a command is just changing it. The
// check of the entry's version fails in that case.
func (v *View) Elements(id space.ID, key []byte) *structure.Structure {
	if at := v.overlay.get(id, key); at != nil {
		return at.elements
	}
	e, _ := v.p.Get(id, key)
	return v.p.Elements(id, &e)
}

// Now returns the time of the run on the partition's clock.
func (v *View) Now() space.Time { return v.now }

// Room returns an empty scratch slice to which the run may append its operations.
func (v *View) Room() []space.Op { return v.scratch }

// Abandon answers the call while its handler is still running. Config.Invoke must then fail with
// [rpc.ErrUnavailable], so that nothing is proposed.
func (v *View) Abandon(err error) { v.q.finish(rpc.Outcome{Err: err}) }

// errNextBatch aborts a run that must be retried in the next batch.
var errNextBatch = fmt.Errorf("%w: a search has to wait for the calls before it", rpc.ErrUnavailable)

// Search returns at most limit matches, oldest first. If it returns fewer, they were all the matches
// as of the change seq.
//
// In a batch, the search skips entries that earlier calls have taken or changed to no longer match.
// But the claim that there are no further matches cannot be checked against uncommitted writes, which
// have no sequence number. If the overlay affects such a result, Search fails and the call starts the
// next batch.
func (v *View) Search(id space.ID, template, condition []byte, limit int) (found []space.Entry, seq space.Seq, err error) {
	v.q.searches.Store(true)
	filter, err := v.sc.cfg.State().NewFilter(id, template, condition)
	if err == nil {
		err = v.l.EnsureDefined(v.ctx, v.p, id)
	}
	if err != nil {
		return nil, 0, err
	}
	q := rpc.Match{Space: id, Template: template, Predicate: condition, Limit: limit + v.overlay.count(id), Whole: true}
	var m rpc.Matched
	touched := false
	for more := true; more; m.Entries = nil {
		if m, more, err = v.l.Match(v.ctx, v.p.ID(), q, m); err == nil {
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
				e, _ = v.Get(id, e.Key)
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
