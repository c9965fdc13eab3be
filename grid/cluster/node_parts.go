package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/cuts"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/follow"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// memberConfig returns the configuration of the node's membership.
func (n *localNode) memberConfig() membership.Config {
	c := &n.cfg
	m := membership.Config{
		Name: c.Name, Dir: c.Dir, Durability: c.Durability, Listen: c.Listen, Advertise: c.Advertise,
		GossipAddr: c.GossipAddr, GossipAdvertise: c.GossipAdvertise, GossipKey: c.GossipKey, Seeds: c.Seeds,
		ClusterName: c.ClusterName, Source: c.Source, Zone: c.Zone, RESP: c.RESP, HTTP: c.HTTP, Version: c.Version,
		Expect: c.Expect, Partitions: c.Partitions, Copies: c.Copies, Groups: c.Groups, Together: c.Together, AcceptLoss: c.AcceptLoss,
		VerifyEvery: c.VerifyEvery, Timing: c.Timing, Wall: c.Wall, Logger: c.Logger, Logs: c.Logs, Snapshots: c.Snapshots,
		Network: membership.Network(c.Network), Secured: c.Security != nil, FirstLevel: c.first, Store: c.Store, Node: nodeOfMember{n},
	}
	if m.Logs.OnSync == nil {
		m.Logs.OnSync = func(took time.Duration) { n.monitor.Syncs.Observe(took) }
	}
	if n.ext.restorer != nil {
		m.Restore = n.withZeros(n.ext.restorer.Restorer())
	}
	if n.ext.levelChecker != nil {
		m.CheckLevel = n.ext.levelChecker.CheckLevel
	}
	return m
}

// capacityConfig returns the configuration of the node's limits.
func (n *localNode) capacityConfig() capacity.Config {
	return capacity.Config{
		MaxMemory: n.cfg.MaxMemory, NeededMemory: n.cfg.NeededMemory, Sizes: n.sizes, Groups: n.replicas, Monitor: n.monitor,
		Room:  func() (free, total uint64) { return folder.Room(n.cfg.Logs.FS, n.cfg.Dir) },
		Store: n.cfg.Store, Archive: n.ext.archive, Reclaimer: n.ext.reclaimer, Rows: n.ext.rows,
	}
}

// nodeOfMember is the node as its parts in other packages see it. It implements membership.Node, capacity.Node, follow.Node
// and cuts.Node.
type nodeOfMember struct{ n *localNode }

func (x nodeOfMember) Answer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	return x.n.memberCall(ctx, kind, body)
}

func (x nodeOfMember) Replica(g GroupID) *group.Group {
	if h := x.n.replicaOf(g); h != nil {
		return &h.Group
	}
	return nil
}

func (x nodeOfMember) Deploying() bool { return x.n.ext.deploying() }

func (x nodeOfMember) Dismiss(why error) { x.n.dismissal.end(why) }

func (x nodeOfMember) Close() error { return x.n.Close() }

func (x nodeOfMember) PendingBytes() int64 { return x.n.views.PendingBytes() }
func (x nodeOfMember) Spill()              { wake.Signal(x.n.spillDue) }

func (x nodeOfMember) CheckNothingUnfinished(ctx context.Context, p space.PartitionID) error {
	return x.n.checkNothingUnfinished(ctx, p)
}

func (x nodeOfMember) Changelogs() []*space.Changelog {
	logs, _ := x.n.changelogs()
	return logs
}

func (x nodeOfMember) State() *State { return x.n.Cluster.State() }

func (x nodeOfMember) Hub(g GroupID) *follow.Hub {
	if h := x.n.replicaOf(g); h != nil {
		return h.hub
	}
	return nil
}

// LeaderApplied uses the leader's status, in which members of every release report the index.
func (x nodeOfMember) LeaderApplied(ctx context.Context, h *group.Group) (index uint64, ok bool) {
	name := MemberID(h.Raft.Status().Leader.Member)
	if name == "" {
		return 0, false
	}
	leader, err := x.n.router.Member(ctx, name)
	if err != nil {
		return 0, false
	}
	var status statusView
	if answer, err := leader.Inspect(ctx, "status"); err != nil || json.Unmarshal(answer, &status) != nil {
		return 0, false
	}
	for _, g := range status.Groups {
		if g.Group == h.ID {
			return g.Applied, g.Serving
		}
	}
	return 0, false
}

func (x nodeOfMember) Leading(g GroupID) (cuts.Replica, *group.Leadership, error) {
	h, l, err := x.n.leading(g)
	if err != nil {
		return cuts.Replica{}, nil, err
	}
	return cuts.Replica{Group: &h.Group, Archive: h.archiver}, l.Leadership, nil
}

func (x nodeOfMember) NoteRead(g GroupID, get *Get) {
	x.n.capacity.Evictor.NoteRead(g, get, &Found{Code: space.OK})
}
