package cuts

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Node is what a Server needs of its member.
type Node interface {
	// State returns the member's control state.
	State() *control.State
	// Leading returns the member's replica of a group and its leadership, or an error if it is not the serving leader.
	Leading(g control.GroupID) (Replica, *group.Leadership, error)
	// NoteRead records, for eviction, that an entry was read.
	NoteRead(g control.GroupID, get *rpc.Get)
	// ZeroAt returns the zero point for a partition whose clock reads so much now, and which has recorded another.
	ZeroAt(clock space.Time, recorded int64) int64
}

// Replica is a member's replica of one group.
type Replica struct {
	*group.Group

	Archive Archive
}

// Archive reads the entries of a group's partitions that are not in memory. The positions are those of the store that
// has answered.
type Archive interface {
	ReadArchived(ctx context.Context, p *group.Hosted, get *rpc.Get, found *rpc.Found) error
	Fetch(ctx context.Context, p *group.Hosted, gets []rpc.Get) ([]rpc.Found, space.Seq, error)
	Browse(ctx context.Context, p *group.Hosted, q *rpc.Browse) (rpc.Browsed, space.Seq, error)
}

// Server is a member's side of snapshots. It coordinates the cuts while the member leads
// group 1, pauses the groups that the member leads (pause.go), and serves reads of their
// captures (read.go).
type Server struct {
	ctx         context.Context
	name        control.MemberID
	n           Node
	coordinator *snapshot.Coordinator
	pauses      pauseTable
	registry    snapshot.Registry[*capture]
}

// NewServer returns the server of a member that runs until ctx ends. cluster reaches the leaders of all groups.
func NewServer(ctx context.Context, name control.MemberID, n Node, cluster snapshot.Cluster) *Server {
	return &Server{ctx: ctx, name: name, n: n, coordinator: snapshot.NewCoordinator(cluster)}
}

// Answer serves a request about a snapshot.
func (s *Server) Answer(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	switch q.Op {
	case snapshot.OpTake:
		return s.take(ctx, q)
	case snapshot.OpProbe:
		return s.probe(ctx, q)
	case snapshot.OpPause:
		return s.pause(ctx, q)
	case snapshot.OpResume:
		return s.resume(ctx, q)
	case snapshot.OpAbort:
		s.pauses.abort(q.Cut)
		s.registry.Abort(q.Cut)
		return &snapshot.Reply{}, nil
	case snapshot.OpRelease:
		s.registry.Release(q.Tickets...)
		return &snapshot.Reply{}, nil
	case snapshot.OpRenew, snapshot.OpDescribe, snapshot.OpGet, snapshot.OpScan, snapshot.OpElements, snapshot.OpClaims:
		return s.read(ctx, q)
	}
	return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("unknown request %d about a snapshot", q.Op)}
}
