package space

import (
	"cmp"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

const (
	// maxGroupCandidates limits the entries that a search examines through a group index. Its check examines them again
	// on every replica, and beyond this number a check in each partition is cheaper.
	maxGroupCandidates = 512
	// maxSampledCandidates is the number of candidates in one partition from which the group probably has too many.
	maxSampledCandidates = maxGroupCandidates / 8
)

// searchGroup returns all matches in a grid with so many partitions, ordered by partition and then by first write. index
// is the position in the definition of the index that it has used, for countCheck. It returns false if the
// partitions must be searched one by one: if p's group lacks one, if no index has few candidates, or if the check would
// fail now. With hidden it also does if the space has a claimed or delayed entry. No command may be applied meanwhile.
func (p *Partition) searchGroup(partitions int, id ID, template, condition []byte, hidden bool) (found []Entry, index int, ok bool) {
	sp := p.space(id)
	if sp == nil || p.Level() < LevelIndexChecks || !p.group.hasAll(partitions) {
		return nil, 0, false
	}
	f, code := p.filter(p.boundFilter(sp, template, condition))
	if code != OK {
		return nil, 0, false
	}
	sample, usable := sp.plan(&f)
	if !usable || sample.count() > maxSampledCandidates {
		return nil, 0, false
	}

	type match struct {
		partition PartitionID
		record    arena.Record
	}
	matches := make([]match, 0, 4)
	x := p.group.indexFor(id, sample.index)
	code = x.match(&f, maxGroupCandidates, func(in PartitionID, r arena.Record) bool {
		matches = append(matches, match{in, r})
		return true
	})
	if code != OK || hidden && x.hides(&filter{}) {
		return nil, 0, false
	}

	slices.SortFunc(matches, func(a, b match) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.record.Order(), b.record.Order()))
	})
	found = make([]Entry, len(matches))
	for i := range matches {
		found[i] = entryOf(matches[i].record)
	}
	return found, slices.Index(sp.indexes, sample.index), true
}

// match calls fn with the visible matches of all partitions, in no particular order. It returns CodeConflict if fn returns
// false, if there are more candidates than limit, or if a partition cannot be searched by this index. Otherwise it returns
// CodeLocked if a prepared transaction writes a match. With no limit, every replica returns the same code.
func (x *groupIndex) match(f *filter, limit int, fn func(PartitionID, arena.Record) bool) Code {
	through, obstructed := x.route(x.group.seed, f)
	if obstructed != (obstacle{}) || limit < maxEstimate && through.count() > limit {
		return CodeConflict
	}
	offer := func(p *Partition, sp *entries, order uint64) bool {
		r, ok := sp.table.ByOrder(order)
		if !ok {
			panic("space: a group index names an entry that is not there")
		}
		limit--
		return limit >= 0 && (p.gone(sp, r) || !f.matches(kindOf(r), r.Value()) || fn(p.id, r))
	}

	code, step := OK, copyStep
	for id := range x.unsettled.all() {
		p := x.group.partitions[id]
		sp, own := p.searchableBy(x)
		if own == nil {
			return CodeConflict
		}
		prepared := cutmap.Len(&p.txns.prepared) > 0
		if prepared && p.preparesMatch(sp, f) {
			code = CodeLocked
		}
		if step = x.extend(id, sp, own, step); !x.copies[id].complete() {
			direct, _ := own.route(sp.seed, f) // it has no obstacle that the group index lacks
			if !direct.candidates(func(order uint64) bool { return offer(p, sp, order) }) {
				return CodeConflict
			}
		} else if !prepared {
			x.unsettled.remove(id)
		}
	}

	whole := through.candidates(func(number uint64) bool {
		p := x.group.partitions[number>>orderBits]
		return !x.copies[p.id].complete() || offer(p, p.space(x.space), number&(1<<orderBits-1))
	})
	if !whole {
		return CodeConflict
	}
	return code
}

// count is match without a limit on the candidates. It returns CodeConflict if more than most matches are within a bound,
// which may be nil.
func (x *groupIndex) count(f *filter, bound *Ranking, most int) Code {
	return x.match(f, math.MaxInt, func(_ PartitionID, r arena.Record) bool {
		if bound.withinBound(&Entry{Key: r.Key(), Kind: kindOf(r), Value: r.Value(), Order: r.Order()}) {
			most--
		}
		return most >= 0
	})
}

// searchableBy returns a partition's own form of a group index. It is nil unless that has every entry of the space.
func (p *Partition) searchableBy(x *groupIndex) (*entries, *fieldIndex) {
	sp := p.space(x.space)
	if sp == nil || sp.archives() || p.loading(sp) {
		return nil, nil
	}
	for _, own := range sp.indexes {
		if own.holdsSame(&x.fieldIndex) && own.built() {
			return sp, own
		}
	}
	return nil, nil
}

// preparesMatch reports whether a prepared transaction writes a match.
func (p *Partition) preparesMatch(sp *entries, f *filter) bool {
	return p.anyLocked(sp, func(k *preparedKey) bool { return k.write && k.exists && f.matches(k.kind, k.value) })
}

// hides reports whether a claimed or delayed entry matches. So it does if there are too many to look at. Call it after
// match has succeeded, which connects every partition with x.
func (x *groupIndex) hides(f *filter) (found bool) {
	left := maxCheckedTogether
	for id := range x.hiding.all() {
		p := x.group.partitions[id]
		hidden := int(p.space(x.space).hidden.count.Load())
		if hidden == 0 {
			x.hiding.remove(id)
			continue
		}
		if left -= hidden; left < 0 || f.all() {
			return true
		}
		for _, state := range []JobState{JobRunning, JobDelayed} {
			p.Jobs(x.space, state, 0, func(e Entry) bool {
				found = found || f.matches(e.Kind, e.Value)
				return !found
			})
		}
	}
	return found
}
