package gridtest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// patience is the timeout of the cluster's waits, on the test's clock. An election takes a second,
	// and giving up on a silent member a few.
	patience = time.Minute
	pollTime = 20 * time.Millisecond
	// partitions is low to keep test clusters cheap.
	partitions = 12
	// clientHost is where remote handles dial from.
	clientHost = "client"
)

// Cluster is a grid whose members run in this process, numbered from 0. Call its methods from the
// test's goroutine. They fail the test on any error.
type Cluster struct {
	t       testing.TB
	config  grid.Config
	net     *wire.Network
	gossip  *cluster.MemNet
	seeds   []string
	members []*grid.Grid // nil: not running
	units   []func() *processingunit.Unit
	skipped atomic.Int64 // how far Advance has set the wall clocks forward
	tables  hosting.StandIns
}

// Option configures the cluster that New or Run starts.
type Option func(*grid.Config)

// WithConfig modifies the configuration that every member starts with. The cluster sets addresses,
// names and data directories itself.
func WithConfig(change func(*grid.Config)) Option { return change }

// Run runs body with a ready cluster, inside a testing/synctest bubble with a virtual clock. As
// synctest requires, goroutines that body starts must end with it.
func Run(t *testing.T, members int, body func(t *testing.T, c *Cluster), options ...Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { body(t, New(t, members, options...)) })
}

// New starts a cluster and blocks until all its members are ready. The cluster stops when the test
// ends.
func New(t testing.TB, members int, options ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t, net: wire.NewNetwork(), gossip: cluster.NewMemNet(1), members: make([]*grid.Grid, members)}
	c.config = grid.Config{Partitions: partitions, Expect: members}
	for _, o := range options {
		o(&c.config)
	}
	wall := c.config.Wall
	if wall == nil {
		wall = time.Now
	}
	c.config.Wall = func() time.Time { return wall().Add(time.Duration(c.skipped.Load())) }
	for i := range members {
		tr := c.gossip.Transport(c.Name(i))
		c.seeds = append(c.seeds, tr.Addr())
		c.check(tr.Shutdown())
	}
	t.Cleanup(c.end)
	for i := range members {
		c.open(i)
	}
	c.Ready()
	return c
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("gridtest: %v", err)
	}
}

// end stops the running members and waits for pending gossip work to finish.
func (c *Cluster) end() {
	for _, g := range c.members {
		if g != nil {
			abort(g)
			// Ignore the error: the last members have no quorum.
			_ = g.Close()
		}
	}
	awaitGossip()
}

// Name returns the name of a member.
func (c *Cluster) Name(member int) string { return fmt.Sprintf("m%d", member+1) }

func (c *Cluster) addr(member int) string { return c.Name(member) + ":1" }

// open starts a member.
func (c *Cluster) open(member int) {
	c.t.Helper()
	name := c.Name(member)
	config := c.config
	config.Name, config.Listen, config.Join = name, c.addr(member), c.seeds
	config.Dir, config.Gossip = "", ""
	var units []*processingunit.Unit
	config.Units = slices.Clone(config.Units)
	for _, newUnit := range c.units {
		u := newUnit()
		units, config.Units = append(units, u), append(config.Units, u.Name())
	}
	tune := config.Tune
	config.Tune = func(n *cluster.NodeConfig) {
		n.Network = cluster.Network{Listen: c.net.Listen, Dial: c.net.Dialer(name), Gossip: c.gossip.Transport(name)}
		if tune != nil {
			tune(n)
		}
	}
	g, err := grid.Open(context.WithoutCancel(c.t.Context()), config)
	c.check(err)
	g.Host().Database.None = true
	g.Host().ShareStandIns(&c.tables)
	c.members[member] = g
	c.deployLater(g, units)
}

// Member returns the handle of a running member.
func (c *Cluster) Member(member int) *grid.Grid {
	c.t.Helper()
	if c.members[member] == nil {
		c.t.Fatalf("gridtest: member %s does not run", c.Name(member))
	}
	return c.members[member]
}

// Dial returns a remote handle, which is closed when the test ends.
func (c *Cluster) Dial() *grid.Grid {
	c.t.Helper()
	return c.dialFrom(clientHost, 0)
}

// DialBeside is Dial for a process in the same place as a member, such as a worker. It is cut off from
// whatever that member is cut off from, and survives the member's death.
func (c *Cluster) DialBeside(member int) *grid.Grid {
	c.t.Helper()
	return c.dialFrom(c.beside(member), member)
}

// beside returns the host of the handles that DialBeside returns.
func (c *Cluster) beside(member int) string { return "beside-" + c.Name(member) }

func (c *Cluster) dialFrom(host string, first int) *grid.Grid {
	c.t.Helper()
	var addrs []string
	for i := range c.members {
		addrs = append(addrs, c.addr((first+i)%len(c.members)))
	}
	g, err := grid.DialWith(c.t.Context(), func(ctx context.Context, addr string) (net.Conn, error) {
		return c.net.Dialer(host)(ctx, addr)
	}, addrs...)
	c.check(err)
	g.Host().ShareStandIns(&c.tables)
	c.t.Cleanup(func() { _ = g.Close() }) // a test that cares about pending writes closes it itself
	return g
}

// Ready blocks until all running members are ready. If no member is down, it also waits until every
// group has all its voters, so that any one member can be killed. A restarted member votes only
// after it has caught up.
func (c *Cluster) Ready() {
	c.t.Helper()
	for i, g := range c.members {
		if g == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), patience)
		err := g.Ready(ctx)
		cancel()
		if err != nil {
			c.t.Fatalf("gridtest: member %s is not ready: %v", c.Name(i), err)
		}
	}
	if !slices.Contains(c.members, nil) {
		c.Await("every group has all its voters", c.allVote)
	}
}

// Kill stops a member abruptly, like kill -9: it sends nothing more.
func (c *Cluster) Kill(member int) {
	c.t.Helper()
	g := c.Member(member)
	c.gossip.Isolate(c.Name(member))
	c.net.Crash(c.Name(member))
	c.members[member] = nil
	abort(g)
	// The member is cut off, so its graceful leave fails.
	_ = g.Close()
}

// Start restarts a member that was killed.
func (c *Cluster) Start(member int) {
	c.t.Helper()
	if c.members[member] != nil {
		c.t.Fatalf("gridtest: member %s runs", c.Name(member))
	}
	c.gossip.Reconnect(c.Name(member))
	c.open(member)
}

// Cut cuts the link between two members in both directions. Data sent over it is delivered after
// Heal.
func (c *Cluster) Cut(a, b int) {
	c.CutOneWay(a, b)
	c.CutOneWay(b, a)
}

// CutOneWay cuts the link from one member to another, in that direction only.
func (c *Cluster) CutOneWay(from, to int) {
	c.net.CutOneWay(c.Name(from), c.Name(to))
	c.net.CutOneWay(c.beside(from), c.Name(to))
	c.net.CutOneWay(c.Name(from), c.beside(to))
	c.gossip.Cut(c.Name(from), c.Name(to))
}

// Split cuts the given members off from all others. Handles from [Cluster.DialBeside] stay with their
// member's side, and those from [Cluster.Dial] reach both.
func (c *Cluster) Split(side ...int) {
	for other := range c.members {
		if slices.Contains(side, other) {
			continue
		}
		for _, member := range side {
			c.Cut(member, other)
		}
	}
}

// Isolate cuts a member off from all others, and from the handles of [Cluster.Dial].
func (c *Cluster) Isolate(member int) {
	for i := range c.members {
		if i != member {
			c.Cut(member, i)
		}
	}
	c.net.Cut(c.Name(member), clientHost)
}

// Slow adds a latency of d in each direction between a member and the remote handles. Heal does not
// remove it; call Slow with 0 for that.
func (c *Cluster) Slow(member int, d time.Duration) {
	c.net.Delay(c.Name(member), clientHost, d)
	c.net.Delay(clientHost, c.Name(member), d)
}

// Heal undoes all cuts.
func (c *Cluster) Heal() {
	for i := range c.members {
		for j := range c.members {
			if i != j {
				c.net.Heal(c.Name(i), c.Name(j))
				c.net.Heal(c.beside(i), c.Name(j))
				c.gossip.Heal(c.Name(i), c.Name(j))
			}
		}
		c.net.Heal(c.Name(i), clientHost)
	}
}

// Leader returns the member that leads a key's partition, waiting for an election if necessary.
func (c *Cluster) Leader(key string) int {
	c.t.Helper()
	leader := -1
	c.Await("the partition of "+key+" is led", func() bool {
		for i, g := range c.members {
			if g != nil && c.leads(g, space.PartitionOf([]byte(key), g.Partitions())) {
				leader = i
				return true
			}
		}
		return false
	})
	return leader
}

// leads reports whether a member serves as the leader of a partition.
func (c *Cluster) leads(g *grid.Grid, p space.PartitionID) bool {
	table := g.Router().State().Table
	if int(p) >= len(table) {
		return false
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	_, err := g.Node().Hello(ctx, table[p])
	return err == nil
}

// Await polls until cond returns true. It fails the test after a minute.
func (c *Cluster) Await(what string, cond func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(patience)
	for !cond() {
		if time.Now().After(deadline) {
			c.t.Fatalf("gridtest: after %v still not: %s", patience, what)
		}
		time.Sleep(pollTime)
	}
}
