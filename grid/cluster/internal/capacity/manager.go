package capacity

import (
	"context"
	"io"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Config connects a Manager with its member.
type Config struct {
	// MaxMemory and NeededMemory are those of cluster.NodeConfig, and Sizes follow from them and from the disk.
	MaxMemory    int64
	NeededMemory func() int64
	Sizes        budget.Sizes
	// Room returns the free and the total bytes of the data directory's file system, or zeros if they are unknown.
	Room func() (free, total uint64)
	// Groups yields the member's replicas of the groups that hold partitions.
	Groups  iter.Seq[*group.Group]
	Monitor *overview.Monitor

	// Each of these is nil if the member lacks it.
	Store     Store
	Archive   Archive
	Reclaimer ReclaimableStore
	Rows      RowFinder
}

// Store is the part of cluster.Store that the archive uses. Its methods are documented there.
type Store interface {
	Watermarks() map[space.PartitionID]space.Seq
	Export(ctx context.Context, p space.PartitionID, w io.Writer) error
}

// Node is what a Manager asks of the rest of its member.
type Node interface {
	// Replica returns the member's replica of a group, or nil if it has none that may be read.
	Replica(g control.GroupID) *group.Group
	// CheckNothingUnfinished fails if the store's entries of a partition lack the writes of unfinished transactions.
	CheckNothingUnfinished(ctx context.Context, p space.PartitionID) error
	// Changelogs returns the changelogs of all partitions, and the backlogs of their sinks.
	Changelogs() []*space.Changelog
	// PendingBytes returns the memory that uncommitted writes to eventual spaces take.
	PendingBytes() int64
	// Spill starts moving changelogs to disk. It does not block.
	Spill()
}

// Manager keeps a member and its spaces within their limits of memory and disk. There is one on each member.
type Manager struct {
	*membership.Member

	Evictor Evictor

	cfg        Config
	node       Node
	wg         *sync.WaitGroup
	pressures  pressureTable
	diskProbes atomic.Int32 // of peers, in progress
}

// NewManager returns the manager of a member. Its goroutines join wg, and end with the member's context.
func NewManager(m *membership.Member, node Node, wg *sync.WaitGroup, cfg Config) *Manager {
	n := &Manager{Member: m, cfg: cfg, node: node, wg: wg}
	n.Evictor.init(n)
	return n
}

// Start measures the member's memory and disk once, and starts the goroutines that keep doing so and that evict.
func (n *Manager) Start() {
	n.startPressureMonitor()
	n.wg.Go(n.Evictor.run)
	n.wg.Go(n.Evictor.uses.run)
	if n.Logs != nil {
		n.wg.Go((&diskWatcher{n: n}).run)
	}
}

// Answer serves the requests of other members about stores, pressure and the uses of keys. handled is false for any other
// kind.
func (n *Manager) Answer(ctx context.Context, kind uint8, body []byte) (answer []byte, handled bool, err error) {
	switch kind {
	case rpc.CallReport:
		answer, err = n.answerReport(body)
	case rpc.CallLookup:
		answer, err = n.answerLookup(ctx, body)
	case rpc.CallBrowseStore:
		answer, err = n.answerBrowse(ctx, body)
	case rpc.CallPressure:
		answer, err = n.answerPressure(body)
	case rpc.CallUses:
		err = n.Evictor.answerUses(body)
	case rpc.CallUse:
		answer, err = membership.AnswerWith(body, n.Evictor.useOf)
	case rpc.CallProbeDisk:
		answer, err = n.answerDiskProbe()
	default:
		return nil, false, nil
	}
	return answer, true, err
}
