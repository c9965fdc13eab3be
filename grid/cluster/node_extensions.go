package cluster

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// extensions are the optional interfaces of a member's Store, Sinks and Handlers. Those three interfaces are released and
// cannot grow, so later features are found by type assertion, once, when the member opens. A field is nil if its
// interface is not implemented.
type extensions struct {
	archive     Archive
	restorer    backupRestorer
	room        capacityChecker
	clocks      clockStore
	reclaimer   capacity.ReclaimableStore
	sweeper     sweptStore
	storeStatus StoreInspector

	ordered      orderedSinks
	rows         capacity.RowFinder
	sinkChecker  sinkChecker
	levelChecker levelChecker
	sinkStatus   StoreInspector

	deployer deployer
	index    handlerIndex
	across   acrossInvoker
	scatter  scatter.Runner
}

func extensionsOf(cfg *NodeConfig) (x extensions) {
	x.archive, _ = cfg.Store.(capacity.Archive)
	x.restorer, _ = cfg.Store.(backupRestorer)
	x.room, _ = cfg.Store.(capacityChecker)
	x.clocks, _ = cfg.Store.(clockStore)
	x.reclaimer, _ = cfg.Store.(capacity.ReclaimableStore)
	x.sweeper, _ = cfg.Store.(sweptStore)
	x.storeStatus, _ = cfg.Store.(StoreInspector)

	x.ordered, _ = cfg.Sinks.(orderedSinks)
	x.rows, _ = cfg.Sinks.(capacity.RowFinder)
	x.sinkChecker, _ = cfg.Sinks.(sinkChecker)
	x.levelChecker, _ = cfg.Sinks.(levelChecker)
	x.sinkStatus, _ = cfg.Sinks.(StoreInspector)

	x.deployer, _ = cfg.Handlers.(deployer)
	x.index, _ = cfg.Handlers.(handlerIndex)
	x.across, _ = cfg.Handlers.(acrossInvoker)
	x.scatter, _ = cfg.Handlers.(scatter.Runner)
	return x
}

// backupRestorer is a Store that can be filled from a backup.
type backupRestorer interface {
	// Restorer returns the function that does so, or nil if the member was given no backup.
	Restorer() func(context.Context) error
}

// levelChecker is a Sinks that can refuse a level because of a standby site.
type levelChecker interface {
	CheckLevel(ctx context.Context, level space.Level) error
}
