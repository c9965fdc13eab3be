package space

import (
	"cmp"
	"iter"
	"slices"
)

// spaces is the table of a partition's spaces. A published table never changes, so it is read without a lock.
//
// A new space usually has the highest ID. Its table then shares the arrays of the previous one and is one element
// longer, so defining n spaces costs O(n).
type spaces struct {
	// near holds some of the spaces once more, each at its ID modulo the length, to be found without a search.
	near [8]nearSpace
	ids  []ID       // ascending
	all  []*entries // as in ids
	// The numbers of spaces that load rows on a miss, and that archive.
	onMiss, limited int
}

type nearSpace struct {
	id ID
	*entries
}

// space returns the entries of a space, or nil.
func (p *Partition) space(id ID) *entries {
	s := p.spaces.Load()
	if near := &s.near[int(id%ID(len(s.near)))]; near.id == id {
		return near.entries
	}
	return s.search(id)
}

func (s *spaces) search(id ID) *entries {
	if i, ok := slices.BinarySearch(s.ids, id); ok {
		return s.all[i]
	}
	return nil
}

// SpaceIDs returns the IDs of the partition's spaces, ascending. The caller may keep the slice, but must not change
// it. Any goroutine may call it.
func (p *Partition) SpaceIDs() []ID { return slices.Clip(p.spaces.Load().ids) }

// UsedSpaceIDs yields the IDs of the spaces that have ever had an entry in this partition, ascending. Only the goroutine
// that applies may call it.
func (p *Partition) UsedSpaceIDs() iter.Seq[ID] {
	return func(yield func(ID) bool) {
		for _, sp := range p.active.used {
			if !yield(sp.def.ID) {
				return
			}
		}
	}
}

// Definition returns the definition of a space, or nil if the partition has none. The caller may keep it, but must not
// change it. Any goroutine may call it.
func (p *Partition) Definition(id ID) *Definition {
	if sp := p.space(id); sp != nil {
		return &sp.def
	}
	return nil
}

// setSpace adds, replaces or (nil) removes a space.
func (p *Partition) setSpace(id ID, sp *entries) {
	p.group.dropIndexes(id)
	if sp != nil {
		sp.partition = p
	}
	p.changeReaderState()
	p.spaces.Store(p.spaces.Load().with(id, sp))
	p.changeReaderState()
	p.active.set(id, sp)
	p.noteUnbuilt(id)
}

// with returns the next table. It must be called on the newest one only, because it may append to the shared arrays.
func (s *spaces) with(id ID, sp *entries) *spaces {
	next := *s
	i, found := slices.BinarySearch(s.ids, id)
	end := i
	if found {
		next.count(s.all[i], -1)
		end++
	}
	switch {
	case sp == nil:
		next.ids, next.all = slices.Concat(s.ids[:i], s.ids[end:]), slices.Concat(s.all[:i], s.all[end:])
	case i == len(s.ids):
		next.ids, next.all = append(next.ids, id), append(next.all, sp)
	default:
		next.ids, next.all = slices.Concat(s.ids[:i], []ID{id}, s.ids[end:]), slices.Concat(s.all[:i], []*entries{sp}, s.all[end:])
	}
	if near := &next.near[int(id%ID(len(s.near)))]; near.id == id || near.entries == nil {
		*near = nearSpace{id, sp}
	}
	if sp != nil {
		next.count(sp, 1)
	}
	return &next
}

func (s *spaces) count(sp *entries, by int) {
	if sp.def.Source.OnMiss {
		s.onMiss += by
	}
	if sp.def.Archives() {
		s.limited += by
	}
}

// activeSpaces lists the spaces that commands and periodic work must look at, so that the others cost them nothing. It
// follows from the entries and is not part of the replicated state. Only the goroutine that applies uses it.
type activeSpaces struct {
	// expiring has every space with a lease, and every eventual space. A space that has lost its last lease stays until
	// the next call of anyLease.
	expiring spaceList
	// used has every space that has ever had an entry.
	used spaceList
}

// set follows a change of the table. sp is nil for a space that was removed.
func (a *activeSpaces) set(id ID, sp *entries) {
	a.expiring.remove(id)
	a.used.remove(id)
	if sp == nil {
		return
	}
	sp.expiring, sp.used = false, false
	if sp.mayExpire() {
		sp.listExpiring()
	}
	if sp.nextOrder > 1 {
		sp.listUsed()
	}
}

// anyLease reports whether a visible entry has a lease. It drops the spaces in which nothing can expire any more.
func (a *activeSpaces) anyLease() (leased bool) {
	kept := 0
	for i, sp := range a.expiring {
		if !sp.mayExpire() {
			sp.expiring = false
			continue
		}
		if kept < i {
			a.expiring[kept] = sp
		}
		kept++
		leased = leased || sp.leases.Len() > 0
	}
	if kept < len(a.expiring) {
		a.expiring = slices.Delete(a.expiring, kept, len(a.expiring))
	}
	return leased
}

// mayExpire reports whether the space has leases, or may remember expired entries.
func (sp *entries) mayExpire() bool { return sp.leases.Len() > 0 || sp.def.Mode == Eventual }

// addLease enters the lease of a visible entry.
func (sp *entries) addLease(deadline Time, order uint64) {
	sp.leases.Insert(uint64(deadline), order)
	sp.listExpiring()
}

func (sp *entries) listExpiring() {
	if !sp.expiring && sp.partition != nil {
		sp.expiring = true
		sp.partition.active.expiring.add(sp)
	}
}

func (sp *entries) listUsed() {
	if !sp.used && sp.partition != nil {
		sp.used = true
		sp.partition.active.used.add(sp)
	}
}

// spaceList is a set of spaces, ascending by ID.
type spaceList []*entries

func (l *spaceList) find(id ID) (int, bool) {
	return slices.BinarySearchFunc(*l, id, func(sp *entries, id ID) int { return cmp.Compare(sp.def.ID, id) })
}

func (l *spaceList) add(sp *entries) {
	i, _ := l.find(sp.def.ID)
	*l = slices.Insert(*l, i, sp)
}

func (l *spaceList) remove(id ID) {
	if i, ok := l.find(id); ok {
		*l = slices.Delete(*l, i, i+1)
	}
}
