package space

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
)

// A group index is a global secondary index: it has the entries of one index from all partitions of a raft group, so a
// look-up does not depend on the number of partitions.
//
// It is derived state. Each replica makes one when a transaction first searches by that index, and copies a few entries
// with each further search. A partition that is not completely copied is searched through its own index, and every
// candidate is compared with the filter. So no result depends on how far a replica has come, or on its hash seed.

const (
	// copyStep is how many entries one search copies into a group index. That takes a fraction of a millisecond.
	copyStep = 512
	// orderBits is the width of an order number in a group index. The bits above it have the partition.
	orderBits = 48
)

// locker is a sync.Locker.
type locker interface {
	Lock()
	Unlock()
}

// partitionGroup is the partitions that one log drives. It is replaced when one of them arrives or leaves.
type partitionGroup struct {
	partitions []*Partition // by ID; nil where another group has one
	hosted     int
	seed       maphash.Seed
	indexes    []*groupIndex
	// edits guards the trees of the indexes against concurrent calls of Direct. Everything else runs while no
	// partition of the group is being changed.
	edits locker
}

type groupIndex struct {
	fieldIndex // its order numbers include the partition
	group      *partitionGroup
	space      ID
	copies     []indexCopy // by partition
	// unsettled has the partitions that a search must look at, whatever the tree says: those that are not completely
	// copied, may be loading, or may have prepared transactions. hiding has those that may have hidden entries.
	unsettled, hiding partitionSet
}

// indexCopy connects the index of one partition with a group index. Entries with an order in [next, end) may not be
// copied yet. What is written meanwhile is copied at once.
type indexCopy struct {
	from      *fieldIndex // nil until the copy begins
	to        *groupIndex
	partition PartitionID
	next, end uint64
}

// formGroup makes partitions a group, and dissolves the groups that they were in. No command may be applied meanwhile.
func formGroup(partitions []*Partition, edits locker) {
	g := &partitionGroup{hosted: len(partitions), seed: maphash.MakeSeed(), edits: edits}
	for _, p := range partitions {
		p.group.dissolve()
		if missing := int(p.id) + 1 - len(g.partitions); missing > 0 {
			g.partitions = append(g.partitions, make([]*Partition, missing)...)
		}
		g.partitions[p.id], p.group = p, g
	}
}

// dissolve detaches the partitions of a group, which may be nil.
func (g *partitionGroup) dissolve() {
	if g == nil {
		return
	}
	for _, x := range g.indexes {
		x.detach()
	}
	for _, p := range g.partitions {
		if p != nil {
			p.group = nil
		}
	}
}

// hasAll reports whether a group, which may be nil, has every partition of a grid with so many.
func (g *partitionGroup) hasAll(partitions int) bool {
	return g != nil && g.hosted == partitions && len(g.partitions) == partitions
}

// indexFor returns the group index that corresponds to a partition's index. A new one is empty.
func (g *partitionGroup) indexFor(id ID, like *fieldIndex) *groupIndex {
	for _, x := range g.indexes {
		if x.space == id && x.holdsSame(like) {
			return x
		}
	}
	n := len(g.partitions)
	x := &groupIndex{
		fieldIndex: fieldIndex{Index: like.Index, decimals: like.decimals, columns: like.columns},
		group:      g, space: id, copies: make([]indexCopy, n), unsettled: fullPartitionSet(n), hiding: fullPartitionSet(n),
	}
	g.indexes = append(g.indexes, x)
	return x
}

// dropIndexes forgets the group indexes of a space whose definition has changed in one partition. g may be nil.
func (g *partitionGroup) dropIndexes(id ID) {
	if g == nil {
		return
	}
	g.indexes = slices.DeleteFunc(g.indexes, func(x *groupIndex) bool {
		if x.space == id {
			x.detach()
		}
		return x.space == id
	})
}

// unsettle makes the next search of each group index look at the partition.
func (p *Partition) unsettle() {
	if p.group == nil {
		return
	}
	for _, x := range p.group.indexes {
		x.unsettled.add(p.id)
	}
}

func (x *groupIndex) detach() {
	for i := range x.copies {
		if from := x.copies[i].from; from != nil {
			from.copy = nil
		}
	}
}

// extend copies at most limit further entries of a partition's built index, and returns what is left of the limit.
func (x *groupIndex) extend(id PartitionID, sp *entries, from *fieldIndex, limit int) int {
	c := &x.copies[id]
	if c.from == nil {
		*c = indexCopy{from: from, to: x, partition: id, end: sp.nextOrder}
		from.copy = c
	}
	if c.complete() {
		return limit
	}
	for r := range sp.visible(c.next) {
		if r.Order() >= c.end {
			break
		}
		if limit == 0 {
			c.next = r.Order()
			return 0
		}
		limit--
		c.insert(kindOf(r), r.Value(), r.Order())
	}
	c.next = c.end
	return limit
}

func (c *indexCopy) complete() bool { return c.from != nil && c.next >= c.end }

func (c *indexCopy) key(kind Kind, value []byte) (indexKey, bool) {
	if kind != KindFields {
		return indexKey{}, false
	}
	return c.to.key(c.to.group.seed, value)
}

func (c *indexCopy) number(order uint64) uint64 { return uint64(c.partition)<<orderBits | order }

// insert enters a visible entry into the group index, if it has the fields.
func (c *indexCopy) insert(kind Kind, value []byte, order uint64) {
	if k, ok := c.key(kind, value); ok {
		c.to.group.edits.Lock()
		c.to.insert(k, c.number(order))
		c.to.group.edits.Unlock()
	}
}

func (c *indexCopy) delete(r arena.Record) {
	if k, ok := c.key(kindOf(r), r.Value()); ok {
		c.to.group.edits.Lock()
		c.to.delete(k, c.number(r.Order()))
		c.to.group.edits.Unlock()
	}
}

// replace follows an update. It compares the keys itself: values that collide in the partition's index do not here.
func (c *indexCopy) replace(old arena.Record, e *Entry) {
	was, had := c.key(kindOf(old), old.Value())
	if is, has := c.key(e.Kind, e.Value); had != has || was != is {
		c.delete(old)
		c.insert(e.Kind, e.Value, e.Order)
	}
}

// candidates calls fn with the order numbers along a route, in no particular order. It returns false if fn has.
func (r *route) candidates(fn func(order uint64) bool) bool {
	more := true
	for _, s := range r.spans() {
		switch {
		case !more:
		case r.index.Ordered:
			r.index.sorted.AscendFrom(pairtree.Triple{s.low.hi, s.low.lo, 0}, func(t pairtree.Triple) bool {
				if t[0] > s.high.hi || t[0] == s.high.hi && t[1] > s.high.lo {
					return false
				}
				more = fn(t[2])
				return more
			})
		default:
			r.index.hashed.AscendFrom(pairtree.Pair{s.low.hi, 0}, func(t pairtree.Pair) bool {
				if t[0] != s.low.hi {
					return false
				}
				more = fn(t[1])
				return more
			})
		}
	}
	return more
}

// partitionSet is a bitmap to which concurrent calls of Direct may add.
type partitionSet []atomic.Uint64

const setWordBits = 64

func fullPartitionSet(partitions int) partitionSet {
	s := make(partitionSet, (partitions+setWordBits-1)/setWordBits)
	for id := range partitions {
		s.add(PartitionID(id))
	}
	return s
}

func (s partitionSet) add(id PartitionID) { s[id/setWordBits].Or(1 << (id % setWordBits)) }

func (s partitionSet) remove(id PartitionID) { s[id/setWordBits].And(^(1 << (id % setWordBits))) }

// all yields the members in ascending order. The current one may be removed meanwhile.
func (s partitionSet) all() iter.Seq[PartitionID] {
	return func(yield func(PartitionID) bool) {
		for i := range s {
			for word := s[i].Load(); word != 0; word &= word - 1 {
				if !yield(PartitionID(i*setWordBits + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}
