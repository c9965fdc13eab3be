package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// sampleSpan tells the meter of a unit's function, for a sample of its runs, which spaces they use outside their own raft group.
func (tx *Tx) sampleSpan() {
	g := tx.gridHandle()
	if g == nil {
		return
	}
	state := g.unguarded.State()
	home, ok := tx.firstPartition()
	if len(state.Groups) < 2 || !ok || !tx.cost.meter.SamplesSpan() {
		return
	}
	var outside []string
	note := func(id space.ID, p space.PartitionID) {
		if def, known := state.SpaceByID(id); known && state.Table[p] != state.Table[home] && !slices.Contains(outside, def.Name) {
			outside = append(outside, def.Name)
		}
	}
	for _, x := range tx.order {
		if x.looked || x.written || x.acks() {
			note(x.key.space, x.partition)
		}
	}
	for i := range tx.queries {
		note(tx.queries[i].space, tx.queries[i].partition)
	}
	tx.cost.meter.CountSpan(outside)
}

// firstPartition returns the partition of a handler's routing key, or else of the first key or search of the transaction.
func (tx *Tx) firstPartition() (p space.PartitionID, ok bool) {
	switch {
	case tx.handler != nil:
		return tx.handler.call.Partition, true
	case len(tx.order) > 0:
		return tx.order[0].partition, true
	case len(tx.queries) > 0:
		return tx.queries[0].partition, true
	}
	return 0, false
}
