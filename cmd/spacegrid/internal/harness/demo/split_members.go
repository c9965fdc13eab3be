package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	splitPartitions = 12
	// linkDelay is the one-way latency between members. It is long enough for writes to collide
	// regularly, and for the scheduler not to dominate.
	linkDelay = 5 * time.Millisecond
)

// splitNames are the members. The last one is cut off.
var splitNames = []string{"m1", "m2", "m3"}

// splitMembers are members in this process, with data directories. Their network is simulated, so
// that cutting it needs no privileges.
type splitMembers struct {
	net    *wire.Network
	gossip *cluster.MemNet
	grids  []*grid.Grid
}

// open starts the members below dir, and waits until they are ready. Call close also after an error.
func (m *splitMembers) open(ctx context.Context, dir string) error {
	m.net, m.gossip = wire.NewNetwork(), cluster.NewMemNet(1)
	var seeds []string
	for _, name := range splitNames {
		transport := m.gossip.Transport(name)
		seeds = append(seeds, transport.Addr())
		g, err := grid.Open(ctx, grid.Config{
			Name: name, Dir: filepath.Join(dir, name), Listen: name + ":1", Join: slices.Clone(seeds), Expect: len(splitNames), Partitions: splitPartitions,
			Tune: func(n *cluster.NodeConfig) {
				n.Network = cluster.Network{Listen: m.net.Listen, Dial: m.net.Dialer(name), Gossip: transport}
			},
		})
		if err != nil {
			return err
		}
		m.grids = append(m.grids, g)
	}
	for i, g := range m.grids {
		if err := g.Ready(ctx); err != nil {
			return err
		}
		for _, other := range splitNames[:i] {
			m.net.Delay(splitNames[i], other, linkDelay)
			m.net.Delay(other, splitNames[i], linkDelay)
		}
	}
	return nil
}

func (m *splitMembers) cut() {
	m.gossip.Isolate(splitNames[2])
	m.net.Cut(splitNames[2], splitNames[0])
	m.net.Cut(splitNames[2], splitNames[1])
}

func (m *splitMembers) heal() {
	m.gossip.Reconnect(splitNames[2])
	m.net.Heal(splitNames[2], splitNames[0])
	m.net.Heal(splitNames[2], splitNames[1])
}

// sync waits until the writes of all members are committed.
func (m *splitMembers) sync(ctx context.Context) error {
	for _, g := range m.grids {
		if err := g.Sync(ctx); err != nil {
			return err
		}
	}
	return nil
}

// aligned returns nil if all replicas have the same last changes.
func (m *splitMembers) aligned(ctx context.Context) error {
	all, err := inspectAll[lab.PartitionStatus](ctx, m, "partitions")
	for i := 1; i < len(all) && err == nil; i++ {
		if !slices.Equal(all[0], all[i]) {
			err = fmt.Errorf("the replicas of %s and %s differ", splitNames[0], splitNames[i])
		}
	}
	return err
}

// inspectAll returns each member's list for a topic.
func inspectAll[T any](ctx context.Context, m *splitMembers, topic string) ([][]T, error) {
	all := make([][]T, len(m.grids))
	for i, g := range m.grids {
		text, err := g.Node().Inspect(ctx, topic)
		if err == nil {
			err = json.Unmarshal(text, &all[i])
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// close stops the members together, so that none waits for a quorum. It is safe to call twice.
func (m *splitMembers) close() error {
	errs := make([]error, len(m.grids))
	var wg sync.WaitGroup
	for i, g := range m.grids {
		wg.Go(func() { errs[i] = g.Close() })
	}
	wg.Wait()
	return errors.Join(errs...)
}
