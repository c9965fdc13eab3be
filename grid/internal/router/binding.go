package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// layoutHistory remembers the partition and space numbers that a remote client has seen. Callers
// keep those numbers in typed spaces, batches, claims and watches, where they cannot be updated. So
// when a cluster is restored or replaced, the client follows only if every number still has the
// same meaning. Otherwise it fails permanently.
type layoutHistory struct {
	generation atomic.Uint64 // counts the formations followed
	highest    atomic.Uint32 // the greatest space.ID seen
	pinned     atomic.Bool   // see RemoteTopology.Pin
	failure    atomic.Pointer[replacedError]

	mu     sync.Mutex
	spaces map[space.ID]spaceIdentity // dropped ones too: a caller may still hold their numbers
}

// spaceIdentity is the part of a definition that never changes and decides where an entry goes.
type spaceIdentity struct {
	name, key, routing string
	together           bool
}

func identityOf(d *space.Definition) spaceIdentity {
	return spaceIdentity{d.Name, d.Key, d.Routing, d.Together}
}

// replacedError ends a client whose cluster is gone. It matches rpc.ErrAfterClose, which stops retries.
type replacedError struct{ reason string }

func (e *replacedError) Error() string {
	return "grid: the grid was replaced or restored since this handle was dialed, and " + e.reason + " (close the handle and dial again)"
}

func (e *replacedError) Unwrap() error { return rpc.ErrAfterClose }

// err returns the error that has ended the client, if any.
func (h *layoutHistory) err() error {
	if e := h.failure.Load(); e != nil {
		return e
	}
	return nil
}

// check ends the client if next, a state that is to follow known, contradicts what the client has
// seen. It returns the error that has ended the client, if any.
func (h *layoutHistory) check(known, next *control.State) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if reason := h.conflictLocked(known, next); reason != "" {
		h.failure.CompareAndSwap(nil, &replacedError{reason})
	}
	return h.err()
}

// record remembers the spaces of a state, before callers get to see it.
func (h *layoutHistory) record(next *control.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.spaces == nil {
		h.spaces = map[space.ID]spaceIdentity{}
	}
	for i := range next.Spaces {
		d := &next.Spaces[i]
		h.spaces[d.ID] = identityOf(d)
		h.highest.Store(max(h.highest.Load(), uint32(d.ID)))
	}
}

func (h *layoutHistory) conflictLocked(known, next *control.State) string {
	switch {
	case !known.Formed():
		return ""
	case len(next.Table) != len(known.Table):
		return fmt.Sprintf("it has %d partitions instead of %d", len(next.Table), len(known.Table))
	case next.Cluster != known.Cluster && h.pinned.Load():
		return "the handle has used claims, transactions or versions of the old one"
	}
	for i := range next.Spaces {
		d := &next.Spaces[i]
		switch old, ok := h.spaces[d.ID]; {
		case !ok || old == identityOf(d):
		case old.name != d.Name:
			return fmt.Sprintf("space %q now has the number that %q had", d.Name, old.name)
		case old.together != d.Together:
			return fmt.Sprintf("the keys of space %q now lie in other partitions", d.Name)
		default:
			return fmt.Sprintf("space %q now has another key or routing field", d.Name)
		}
	}
	return ""
}

// sameFormation reports whether two states come from one control group, so that their versions
// compare. A cold start keeps the cluster's identity and may lower its version, but gives every
// member a new incarnation.
func sameFormation(a, b *control.State) bool {
	return a.Cluster == b.Cluster && slices.ContainsFunc(a.Members, func(m control.Member) bool {
		other, ok := b.Member(m.ID)
		return ok && other.Incarnation == m.Incarnation
	})
}

// mayBeReplayed reports whether s may be an early state of the known formation, from a member that replays its control log after
// a restart. With durability in memory, a rolling restart changes every incarnation, so such a state looks like that after a
// cold start. Only the control group's leader can tell the two apart.
func mayBeReplayed(s, known *control.State) bool {
	return s.Formed() && s.Cluster == known.Cluster && s.Version < known.Version && !sameFormation(known, s) && generationOf(s) <= generationOf(known)
}

// topologyBinding is a RemoteTopology as an rpc.ClusterBinding.
type topologyBinding struct{ t *RemoteTopology }

var _ rpc.ClusterBinding = topologyBinding{}

// bindLinks makes a remote router verify each connection before it sends requests over it.
func (r *Router) bindLinks() {
	t, remote := r.cfg.Topology.(*RemoteTopology)
	if !remote {
		return
	}
	r.links.Binding = topologyBinding{t}
	for i := range r.invocations {
		r.invocations[i].Binding = r.links.Binding
	}
	for i := range r.waits.links {
		r.waits.links[i].Binding = r.links.Binding
	}
}

func (b topologyBinding) Generation() (uint64, error) {
	return b.t.layout.generation.Load(), b.t.layout.err()
}

func (b topologyBinding) Verify(ctx context.Context, member *rpc.Remote) error {
	s, err := member.State(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	if !s.Formed() {
		return fmt.Errorf("%w: the member is in no formed cluster yet", rpc.ErrUnavailable)
	}
	if err := b.catchUp(ctx, s); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	known := b.t.State()
	if !sameFormation(known, s) {
		return fmt.Errorf("%w: the member belongs to another formation (cluster %s, this handle's is %s)", rpc.ErrUnavailable, s.Cluster, known.Cluster)
	}
	return b.t.layout.check(known, s)
}

// catchUp refreshes the topology if a member's state is of another formation. That state is not adopted, because another
// cluster may have taken over the member's address.
func (b topologyBinding) catchUp(ctx context.Context, s *control.State) error {
	if sameFormation(b.t.State(), s) {
		return nil
	}
	if err := b.t.Refresh(ctx); err != nil {
		return err
	}
	// The member that answered the refresh may be the outdated one, and would be asked first again.
	if known := b.t.State(); s.Cluster == known.Cluster && !sameFormation(known, s) {
		return b.t.Agree(ctx)
	}
	return nil
}

func (b topologyBinding) Unassigned() bool {
	return b.t.State().LastSpace < space.ID(b.t.layout.highest.Load()) || b.t.layout.err() != nil
}

// CheckSpace relies on numbers being assigned in order and once: those up to LastSpace were
// compared when the state was learned.
func (b topologyBinding) CheckSpace(ctx context.Context, id space.ID) error {
	unassigned := func() bool { return id > b.t.State().LastSpace && id <= space.ID(b.t.layout.highest.Load()) }
	if !unassigned() {
		return b.t.layout.err()
	}
	if err := b.t.Agree(ctx); errors.Is(err, rpc.ErrIndeterminate) {
		// The doubt is about the fetch of the state. The caller's request has not been sent, and can be retried.
		return unavailable(rpc.WithoutDoubt(err))
	} else if err != nil {
		return err
	}
	if unassigned() {
		return &space.Error{
			Code: space.CodeNoSpace, Detail: "the grid was replaced or restored, and does not have this space", Hint: "create it again",
		}
	}
	return nil
}
