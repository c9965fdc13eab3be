package grid

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A commit has one write for each entry, grouped by partition. An ordered sink repeats them in the order in which the
// transaction made them, so each carries its place.

// placeWrite numbers a write before it is buffered.
func (tx *Tx) placeWrite(x *txEntry) {
	tx.writes++
	switch tx.noteWrite(x); {
	case !x.written:
		x.place = order.Place{Write: tx.writes}
	case !x.present:
		x.place.AddWrite(tx.writes)
	}
}

// placeRemoval numbers a removal.
func (tx *Tx) placeRemoval(x *txEntry) {
	tx.writes++
	tx.noteWrite(x)
	x.place.AddRemoval(tx.writes)
}

// completePlaces adds to the places of writes what all members can read, and reports whether they can read places at all.
func (tx *Tx) completePlaces() bool {
	level := tx.source.level()
	if level >= space.LevelSharedTables {
		tx.setHistories()
		for _, x := range tx.order {
			x.place.Absent = x.table && x.readAbsent
		}
	}
	return level >= space.LevelOrdered
}

// setPlace gives the entry's place to its writes among ops, if placed is set.
func (x *txEntry) setPlace(ops []space.Op, placed bool) {
	for i := range ops {
		if placed && opWrites(ops[i]) && len(ops[i].Key) > 0 && !x.auxiliary(&ops[i]) {
			ops[i].Place = x.place
			ops[i].Place.Write = max(x.place.Write, 1) // operations on structures are not numbered
		}
	}
}

// placeTogether numbers the writes among ops from 1, if there are several. That makes them one transaction for an ordered
// sink, also in a command that they share with other operations.
func placeTogether(ops []space.Op) {
	var first *space.Op
	writes := uint32(0)
	for i := range ops {
		if o := &ops[i]; opWrites(*o) && len(o.Key) > 0 {
			if writes++; writes == 1 {
				first = o
			} else {
				first.Place.Write, o.Place.Write = 1, writes
			}
		}
	}
}
