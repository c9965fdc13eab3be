package grid

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

// MemberID is the name of one member.
type MemberID = cluster.MemberID

// Member is the cluster's record of one member process: its names, addresses and agreed state. It
// does not tell whether the member is reachable right now.
type Member = cluster.Member

// MemberActive is the state of a member that may hold replicas: neither leaving
// nor lost.
const MemberActive = cluster.Active

// ErrSpaceConflict is returned when a space of that name exists with a different definition.
var ErrSpaceConflict = cluster.ErrSpaceConflict

// Members returns the members, sorted by name. It does not block, and returns none until the
// cluster is formed.
func (g *Grid) Members() []Member { return slices.Clone(g.router.State().Members) }

// Inspect returns one member's report on a topic as JSON: status, members, partitions, pump and so
// on. It blocks until the member answers or ctx ends.
func (g *Grid) Inspect(ctx context.Context, member MemberID, what string) ([]byte, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	svc, err := g.router.Member(ctx, member)
	if err != nil {
		return nil, err
	}
	return svc.Inspect(ctx, what)
}
