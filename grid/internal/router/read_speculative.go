package router

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SpeculateOnReplicas makes r try reads of level rpc.Speculative on the replicas in its process first. read returns
// the lookups that it has not answered. notices gets what keeps those replicas level with r's own commands. Call it
// before r is used.
func SpeculateOnReplicas(r *Router, read func(context.Context, []*Lookup) []*Lookup, notices rpc.CommitNotices) {
	r.readSpeculative, r.links.Notices = read, notices
	for i := range r.waits.links {
		r.waits.links[i].Notices = notices
	}
}

// speculate returns the lookups that the replicas in this process have not answered.
func (r *Router) speculate(ctx context.Context, lookups []*Lookup) []*Lookup {
	table := r.State().Table
	foreign := func(l *Lookup) bool { return int(l.Partition) >= len(table) }
	if r.readSpeculative == nil || r.closed.Load() || ctx.Err() != nil || slices.ContainsFunc(lookups, foreign) {
		return lookups
	}
	return r.readSpeculative(ctx, lookups)
}

// MarkFromFollower records that a follower has answered a lookup without asking its leader.
func MarkFromFollower(l *Lookup) { l.fromFollower = true }

// FromFollower reports whether MarkFromFollower was called, so that the result may be arbitrarily old.
func FromFollower(l *Lookup) bool { return l.fromFollower }

// EstimateClock extrapolates a partition's clock from the router's last handshake, however long ago that was. It
// returns false if there has been none, and does not block.
func EstimateClock(r *Router, p space.PartitionID) (space.Time, bool) {
	s := r.session(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.clock.Add(time.Since(s.mu.at)), !s.mu.at.IsZero()
}
