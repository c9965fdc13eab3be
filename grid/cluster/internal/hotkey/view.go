package hotkey

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// View is a partition as one run of a handler sees it.
type View struct {
	ctx context.Context //nolint:containedctx // of the one run that the view is for
	sc  *Scheduler
	l   Leader
	q   *queuedCall
	p   Partition
	// now is the leader's time on the partition's clock. Entries whose lease has
	// ended by then are hidden, and hid says that the handler has asked for one.
	now space.Time
	hid atomic.Bool
	// overlay is what the calls before this one in its row leave; nil: it is in none. over says
	// that the handler has seen something of it, and sawOverlayValue that it was content.
	overlay                     *writeOverlay
	sawOverlay, sawOverlayValue atomic.Bool
	scratch                     []space.Op
}

func (v *View) Partitions() int { return len(v.sc.cfg.State().Table) }

func (v *View) Definition(name string) *space.Definition {
	if def, ok := v.sc.cfg.State().Space(name); ok {
		return def
	}
	// The partition may know a space that this member has not heard of yet.
	for _, def := range v.p.Definitions() {
		if def.Name == name {
			return &def
		}
	}
	// A call must not be refused for what this member is the last to hear of.
	if v.sc.cfg.Refresh(v.ctx) == nil {
		if def, ok := v.sc.cfg.State().Space(name); ok {
			return def
		}
	}
	return nil
}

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

// Now returns the time of the run on the partition's clock.
func (v *View) Now() space.Time { return v.now }

// Room returns an empty slice to which the operations of the run may be appended.
func (v *View) Room() []space.Op { return v.scratch }

// Abandon answers the call while its handler still runs. The Invoker then has to fail with
// ErrUnavailable, so that nothing is proposed.
func (v *View) Abandon(err error) { v.q.finish(rpc.Outcome{Err: err}) }

// errNextBatch ends a run that is repeated in the next row.
var errNextBatch = fmt.Errorf("%w: a search has to wait for the calls before it", rpc.ErrUnavailable)

// Search returns at most limit matches, the oldest first. If they are fewer, they were all as
// of the change seq.
//
// In a row, everybody who wants some match gets one that those before have left. That there
// are no more than those found cannot be checked over changes that have no number yet: if
// the row has a bearing on it, the call begins the next one.
func (v *View) Search(id space.ID, template, condition []byte, limit int) (found []space.Entry, seq space.Seq, err error) {
	v.q.searches.Store(true)
	filter, err := space.NewFilter(template, condition)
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
