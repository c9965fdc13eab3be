package grid

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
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
	note := func(id space.ID, p space.PartitionID, key []byte) {
		def, known := state.SpaceByID(id)
		if !known || state.Table[p] == state.Table[home] {
			return
		}
		name := def.Name
		if name == private.ReservationSpace {
			name = tx.describeReservation(key)
		}
		if !slices.Contains(outside, name) {
			outside = append(outside, name)
		}
	}
	for _, x := range tx.order {
		if x.looked || x.written || x.acks() {
			note(x.key.space, x.partition, x.entry.Key)
		}
	}
	for i := range tx.queries {
		note(tx.queries[i].space, tx.queries[i].partition, nil)
	}
	tx.cost.meter.CountSpan(outside)
}

// describeReservation names the unique constraint for which the transaction has used a reservation, since users know no space
// of those. A reservation that none of its writes needs was read to find the parent of a foreign key.
func (tx *Tx) describeReservation(key []byte) string {
	for _, x := range tx.order {
		if x.def == nil || !x.written {
			continue
		}
		for i := range x.def.Constraints {
			if u := &x.def.Constraints[i]; u.Kind == space.Unique && bytes.Equal(constraint.Reservation(x.def, u, x.left()), key) {
				return fmt.Sprintf("the unique constraint %s of %s", u.Name, x.def.Name)
			}
		}
	}
	return "a foreign key to a unique value"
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
