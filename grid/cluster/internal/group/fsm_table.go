package group

import (
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// partitionTable has the partitions of a group. It is replaced as a whole (copy-on-write), so any goroutine may read it.
type partitionTable struct {
	current atomic.Pointer[hostedPartitions]
	// indexEdits is taken by a partition while it edits an index of the whole group. Only a single member, whose callers
	// write partitions in place, has any contention for it.
	indexEdits sync.Mutex
}

type hostedPartitions struct {
	all map[space.PartitionID]*Hosted
	// byID is all as an array, because every operation looks its partition up several times.
	byID []*Hosted
}

// Store replaces the partitions. No command may be applied to them meanwhile, and the map must not be changed afterwards.
func (t *partitionTable) Store(all map[space.PartitionID]*Hosted) {
	next := &hostedPartitions{all: all}
	partitions := make([]*space.Partition, 0, len(all))
	for id, p := range all {
		partitions = append(partitions, p.Partition)
		if missing := int(id) + 1 - len(next.byID); missing > 0 {
			next.byID = append(next.byID, make([]*Hosted, missing)...)
		}
		next.byID[id] = p
	}
	private.Space.FormGroup(partitions, &t.indexEdits)
	t.current.Store(next)
}

// get returns a partition, or nil.
func (t *partitionTable) get(id space.PartitionID) *Hosted {
	if byID := t.current.Load().byID; int(id) < len(byID) {
		return byID[id]
	}
	return nil
}
