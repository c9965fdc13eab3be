package follow

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A view can prove that it is current only if its stream reports a position that has advanced through
// changes of other spaces. These are the delays of such a report, which costs a message for each
// partition over a connection, and next to nothing within a process.
const (
	remoteViewMark = 100 * time.Millisecond
	localViewMark  = 5 * time.Millisecond
)

// viewLeaderCheck is how often a replica checks that it is still a good source for a remote view.
const viewLeaderCheck = time.Second

// viewFilter narrows a followStream to what a view needs.
type viewFilter struct {
	def        space.Definition // only its IDs
	entries    space.Filter
	remote     bool
	unreported bool // a position has advanced since the last marks
}

func newViewFilter(state *control.State, id space.ID, o *rpc.ViewOptions) (*viewFilter, error) {
	entries, err := state.NewFilter(id, o.Template, o.Predicate)
	if err != nil {
		return nil, err
	}
	return &viewFilter{def: space.Definition{ID: id, Origins: o.Origins}, entries: entries, remote: o.Remote}, nil
}

func (f *viewFilter) markAfter() time.Duration {
	if f.remote {
		return remoteViewMark
	}
	return localViewMark
}

// checkLeader ends the stream of a replica that has lost its leader, so that the view tries another.
func (s *followStream) checkLeader() error {
	for _, pl := range s.at {
		if _, _, known := pl.h.Raft.Leader(); !known {
			return pl.h.NotLeader()
		}
	}
	return nil
}

// wants reports whether an entry of a snapshot belongs in the view.
func (f *viewFilter) wants(id space.ID, e *space.Entry) bool {
	if id != f.def.ID {
		_, _, ok := f.def.Watermark(e.Key, nil)
		return ok
	}
	return !e.Claimed && f.entries.Matches(e.Kind, e.Value)
}

// pick returns the changes for the view, and whether any concerned its space. The view then needs the
// position even if the filter has removed all of them, because it may be waiting for its own write.
func (f *viewFilter) pick(changes []space.Change) (wanted []space.Change, concerned bool) {
	for i := range changes {
		c := &changes[i]
		if c.Space == f.def.ID {
			concerned = true
			if !f.narrow(c) {
				continue
			}
		} else if c.Space != f.def.Origins || !f.wants(c.Space, &space.Entry{Key: c.Key}) {
			continue
		}
		if wanted == nil {
			wanted = make([]space.Change, 0, len(changes)-i)
		}
		c.Before, c.Txn = nil, space.TxnID{}
		wanted = append(wanted, *c)
	}
	if concerned = concerned || len(wanted) > 0; !concerned {
		f.unreported = true
	}
	return wanted, concerned
}

// narrow reports whether a change of the space matters to the view. It turns one that takes an entry
// out of the filter into a removal.
func (f *viewFilter) narrow(c *space.Change) bool {
	if c.Op.OfElements() || c.Kind.IsStructure() && !f.entries.All() && c.Cause != space.Replaced {
		return false // a view keeps no elements, and no filter matches a structure
	}
	if f.entries.All() || c.Op == space.Defined || c.Op == space.Dropped {
		return true
	}
	hasValue := c.Op == space.Written || c.Op == space.Updated || c.Op == space.Released
	if hasValue && f.entries.Matches(c.Kind, c.Value) {
		return true
	}
	// Only spaces of fields report the value before. In others, any entry may have matched.
	if c.Op == space.Written || c.Before != nil && !f.entries.Matches(space.KindFields, c.Before) {
		return false
	}
	c.Op, c.Value = space.Removed, nil
	return true
}
