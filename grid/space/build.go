package space

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
)

// redefine puts a new definition in force: indexes that stay keep what they
// hold, others begin to be built, and are used when that is done. Groups by
// another field are made at once.
func (sp *entries) redefine(def Definition) *entries {
	next := *sp
	next.def, next.converts, next.loadedAt = def, def.converts(), new(atomic.Uint64)
	next.limits, next.columns, next.checks = def.Source.Limits.List(), def.Source.columns.List(), def.entryChecks()
	next.table.SetTight(def.charged())
	next.indexes = make([]*fieldIndex, len(def.Indexes))
	for i, x := range def.Indexes {
		decimals, columns := def.decimalsIn(x), def.columnsIn(x)
		at := slices.IndexFunc(sp.indexes, func(old *fieldIndex) bool { return old.sameAs(x) && old.decimals == decimals && old.columns == columns })
		if at >= 0 {
			next.indexes[i] = sp.indexes[at]
			next.indexes[i].Index = x
			continue
		}
		next.indexes[i] = &fieldIndex{Index: x, decimals: decimals, columns: columns, end: sp.nextOrder}
	}
	if def.Group != sp.def.Group {
		next.regroup()
	}
	return &next
}

// sameAs reports whether an index holds what another definition asks for,
// whatever its name.
func (x *fieldIndex) sameAs(y Index) bool {
	return x.Ordered == y.Ordered && slices.Equal(x.Fields, y.Fields)
}

// buildStep is how many entries one command adds to unfinished indexes. It takes
// a fraction of a millisecond; a tick adds tickSteps times as many.
const (
	buildStep = 512
	tickSteps = 4
)

// Building reports whether an index is still being built. Every command that is
// applied takes it further; a leader keeps ticking until it is done. Only the
// goroutine that applies may call it.
func (p *Partition) Building() bool { return len(p.unbuilt) > 0 }

// noteUnbuilt brings the list of spaces with unfinished indexes up to date for one space.
func (p *Partition) noteUnbuilt(id ID) {
	i, listed := slices.BinarySearch(p.unbuilt, id)
	switch sp := p.space(id); {
	case sp != nil && !sp.built():
		if !listed {
			p.unbuilt = slices.Insert(p.unbuilt, i, id)
		}
	case listed:
		p.unbuilt = slices.Delete(p.unbuilt, i, i+1)
	}
}

// built reports whether all indexes of a space are finished.
func (sp *entries) built() bool {
	return !slices.ContainsFunc(sp.indexes, func(x *fieldIndex) bool { return !x.built() })
}

// build takes unfinished indexes further by at most limit entries.
func (p *Partition) build(limit int) {
	if !p.Building() {
		return
	}
	for _, id := range p.unbuilt {
		sp := p.space(id)
		for _, x := range sp.indexes {
			if limit > 0 && !x.built() {
				limit = sp.extend(x, limit)
			}
		}
	}
	p.unbuilt = slices.DeleteFunc(p.unbuilt, func(id ID) bool { return p.space(id).built() })
}

// extend builds an index further by at most limit entries and returns what is
// left of the limit.
func (sp *entries) extend(x *fieldIndex, limit int) int {
	for r := range sp.visible(x.next) {
		if r.Order() >= x.end {
			break
		}
		if limit == 0 {
			x.next = r.Order()
			return 0
		}
		limit--
		x.next = r.Order() + 1
		if !isHidden(r) {
			e := entryOf(r)
			sp.enter(x, &e)
		}
	}
	x.next = x.end
	return limit
}

// IndexProgress is how far an index has come that is still being built.
//
// Deprecated: It is internal to the grid.
type IndexProgress struct {
	Space ID
	Index string
	// Next is the order number of the entry that comes next, End the one where
	// the index is done.
	Next, End uint64
}

func (sp *entries) progress(dst []IndexProgress) []IndexProgress {
	for _, x := range sp.indexes {
		if !x.built() {
			dst = append(dst, IndexProgress{Space: sp.def.ID, Index: x.Name, Next: x.next, End: x.end})
		}
	}
	return dst
}

// appendPlaces appends the next order number and how far each index has come,
// which readPlaces reads.
func (sp *entries) appendPlaces(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, sp.nextOrder)
	for _, x := range sp.indexes {
		dst = binary.AppendUvarint(dst, x.next)
		dst = binary.AppendUvarint(dst, x.end)
	}
	return dst
}

func (sp *entries) readPlaces(d *decoder) {
	sp.nextOrder = d.uvarint()
	for _, x := range sp.indexes {
		if x.next, x.end = d.uvarint(), d.uvarint(); x.next > x.end || x.end > sp.nextOrder {
			d.fail()
		}
	}
}
