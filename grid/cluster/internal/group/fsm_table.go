package group

import (
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
)

// partitionTable has the partitions of a group. It is replaced as a whole (copy-on-write), so any goroutine may read it.
type partitionTable struct {
	current atomic.Pointer[hostedPartitions]
}

type hostedPartitions struct {
	all map[space.PartitionID]*Hosted
	// byID is all as an array, because every operation looks its partition up several times.
	byID []*Hosted
}

// Store replaces the partitions. The map must not be changed afterwards.
func (t *partitionTable) Store(all map[space.PartitionID]*Hosted) {
	next := &hostedPartitions{all: all}
	for id, p := range all {
		if missing := int(id) + 1 - len(next.byID); missing > 0 {
			next.byID = append(next.byID, make([]*Hosted, missing)...)
		}
		next.byID[id] = p
	}
	t.current.Store(next)
}

// get returns a partition, or nil.
func (t *partitionTable) get(id space.PartitionID) *Hosted {
	if byID := t.current.Load().byID; int(id) < len(byID) {
		return byID[id]
	}
	return nil
}
