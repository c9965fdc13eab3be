package grid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
)

// Open starts an embedded member and returns a handle to its grid. A single-member grid is ready
// when Open returns, unless Config.Early is set. Otherwise call [Grid.Ready] to wait until the
// cluster can serve requests. Close stops the member.
func Open(ctx context.Context, c Config) (*Grid, error) {
	if err := c.checkLimits(); err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	g := &Grid{wall: c.Wall, log: c.Logger}
	g.handlers = newHandlers(&g.host, &c)
	node := cluster.NodeConfig{
		Name: cluster.MemberID(c.Name), Listen: c.Listen, GossipAddr: c.Gossip, Seeds: c.Join,
		ClusterName: c.Cluster, Zone: c.Zone, RESP: c.RESP, HTTP: c.HTTP, Version: c.Version, Expect: c.Expect,
		Source: c.Source, Wall: c.Wall, Security: securityOf(&c),
		Partitions: c.Partitions, Copies: c.Copies, Groups: c.Groups, Together: c.Together, AcceptLoss: c.AcceptLoss, MaxMemory: c.MaxMemory,
		Handlers: g.handlers, Logger: c.Logger, Logs: replica.LogStorageConfig{OnFatal: c.OnFatal},
	}
	if c.InMemory {
		node.Durability = cluster.Memory
	}
	if c.Dir != "" {
		node.Dir = filepath.Join(c.Dir, assembly.LogDir)
	}
	if err := advertise(ctx, &node, c.Advertise); err != nil {
		return nil, err
	}
	if c.Tune != nil {
		c.Tune(&node)
	}
	hooks := schedule.HooksIn(&c.Backups)
	m, err := assembly.Open(ctx, assembly.Config{
		Dir: c.Dir, AcceptLoss: c.AcceptLoss, Sinks: c.Sinks, Alarms: c.Alarms, Logger: c.Logger, OnFatal: c.OnFatal, Backups: *hooks,
	}, node)
	if err != nil {
		return nil, fmt.Errorf("grid: %w", err)
	}
	g.member, g.node, g.router, g.unguarded = m, m.Node, m.Node.Router(), m.Node.Router()
	if guard := m.Node.Guard(); guard != nil {
		g.router, g.gate = guard, guard.Gate()
	}
	g.seal = &m.Node.Monitor().Seal
	g.views, g.snapshots = m.Node.Views(), cluster.NewSnapshots(g.unguarded, g.node)
	g.host.SetDispatcher(m.Node.Dispatcher())
	g.host.SetPubSub(m.Node.PubSub())
	g.router = handlerGuard{meteredRoutes{viewRoutes{g.router, g.views}, &m.Node.Monitor().Embedded}}
	g.initHandle()
	g.handlers.hostWrites(g)
	g.offerVerifier()
	m.Node.Monitor().Extend(g.samplePartialQueries)
	m.Node.Monitor().Extend(g.sampleMissingQueues)
	m.Node.Monitor().Extend(g.sampleScans)
	m.Node.Monitor().Extend(g.sampleStuckUnits)
	m.StartReaders(readers.Config{
		Grid: g, Kinds: c.Readers, Cluster: cmp.Or(c.Cluster, "spacegrid"), MaxLag: cmp.Or(c.Alarms.Lag, datapump.DefaultAlarmLag), Logger: c.Logger,
	})
	m.StartBackups(backups.Config{
		Open: hooks.Open, OpenRestored: hooks.OpenRestored, Snapshots: g.snapshots, FlushSink: g.FlushSink, Wall: g.Wall, Logger: c.Logger,
	})
	if c.Expect <= 1 && len(c.Join) == 0 && !c.Early {
		if err := g.Ready(ctx); err != nil {
			return nil, errors.Join(err, g.Close())
		}
	}
	return g, nil
}

// Ready blocks until the grid can serve requests: the cluster is formed, and every partition has a
// leader that responds.
func (g *Grid) Ready(ctx context.Context) error {
	if g.node != nil {
		return g.node.Ready(ctx)
	}
	return g.router.Ready(ctx)
}
