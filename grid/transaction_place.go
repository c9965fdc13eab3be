package grid

import "github.com/spacegrid/spacegrid/grid/space"

// A commit has one write for each entry, grouped by partition. An ordered sink repeats them in the order in which the
// transaction made them, so each carries its place.

// placeWrite numbers a write before it is buffered. An entry keeps the place of its first write, because later writes
// of other entries may refer to it.
func (tx *Tx) placeWrite(x *txEntry) {
	if x.written && x.present {
		return
	}
	if x.written && x.place.Deleted == 0 {
		x.place.Deleted = x.place.Write
	}
	tx.writes++
	x.place.Write = tx.writes
}

// placeRemoval numbers a removal. An entry that was removed and written before keeps the place of its first removal.
func (tx *Tx) placeRemoval(x *txEntry) {
	tx.writes++
	if x.place.Write = tx.writes; x.place.Deleted != 0 {
		x.place.Write, x.place.Deleted = x.place.Deleted, 0
	}
}

// sendsPlaces reports whether all members can read the places of writes.
func (tx *Tx) sendsPlaces() bool {
	if !tx.local() {
		return tx.g.router.State().Level >= space.LevelOrdered
	}
	v, ok := tx.view.(interface{ Level() space.Level })
	return ok && v.Level() >= space.LevelOrdered
}

// setPlace gives the entry's place to its writes among ops, if placed is set.
func (x *txEntry) setPlace(ops []space.Op, placed bool) {
	for i := range ops {
		if placed && opWrites(ops[i]) && len(ops[i].Key) > 0 {
			ops[i].Place = x.place
			ops[i].Place.Write = max(x.place.Write, 1) // operations on structures are not numbered
		}
	}
}
