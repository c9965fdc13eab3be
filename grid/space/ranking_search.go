package space

import (
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/arena"
	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
)

// Rank adds to a ranking the entries of a space that match a template and a predicate, as in Op. It skips
// what the ranking could not keep, so partitions that are ranked later read less.
//
// An ordered index whose last field is the sort field serves it, if the filter fixes the fields before
// that. Otherwise all matches are examined. Without allowScan, it fails with CodeScanRefused once it has
// examined the definition's scan limit in addition to one page; the ranking is then incomplete. Only the
// goroutine that applies may call it.
func (p *Partition) Rank(r *Ranking, id ID, template, pred []byte, allowScan bool) Code {
	sp := p.space(id)
	switch {
	case sp == nil:
		return CodeNoSpace
	case p.loading(sp):
		return CodeLoading
	}
	f, code := p.filter(p.boundFilter(sp, template, pred))
	if code != OK {
		return code
	}
	allowScan = allowScan || sp.sortsIndexedAsText(&r.sort)
	s := rankSearch{sp: sp, f: &f, ranking: r, allowScan: allowScan, keep: func(x arena.Record) bool { return !p.gone(sp, x) }}
	return s.run()
}

// Rank is [Partition.Rank] without a scan limit, for the entries that keep accepts.
func (m *Mirror) Rank(r *Ranking, f *Filter, keep func(Entry) bool) {
	s := rankSearch{sp: mirrored(m), f: &f.f, ranking: r, allowScan: true, keep: func(x arena.Record) bool { return keep(entryOf(x)) }}
	s.run()
}

// rankSearch finds one partition's share of a sorted page.
type rankSearch struct {
	sp        *entries
	f         *filter
	ranking   *Ranking
	keep      func(arena.Record) bool
	allowScan bool

	examined int // entries compared with the filter
}

// run chooses between two plans. Walking an ordered index can stop at the end of the page, but may pass
// many entries that the filter rejects. Reading all candidates of the filter's best index is cheaper if
// there are few, and is the fallback if the walk reaches the scan limit.
func (s *rankSearch) run() Code {
	if s.ranking.sort.By == "" {
		return s.byOrderNumber()
	}
	sorted, isSorted := s.sortedRoute()
	filtered, isFiltered := s.sp.plan(s.f)
	if isSorted && (!isFiltered || filtered.index == sorted.index || sorted.count() <= filtered.count() || filtered.count() > s.sp.scanLimit()) {
		if s.walk(&sorted) {
			return OK
		}
		if !isFiltered || filtered.index == sorted.index {
			return CodeScanRefused
		}
		s.restart()
	}
	if isFiltered && s.readRoute(&filtered) || !isFiltered && s.readAll() {
		return OK
	}
	return CodeScanRefused
}

// sortedRoute returns the route through the ordered index of the sort field that has the most fields.
func (s *rankSearch) sortedRoute() (best route, found bool) {
	if s.ranking.sort.sql.Enum != "" { // an index has the order of its texts
		return best, false
	}
	for _, x := range s.sp.indexes {
		if !x.Ordered || x.last() != s.ranking.sort.By || !x.serves(&s.ranking.sort) || found && len(x.Fields) <= len(best.index.Fields) {
			continue
		}
		if r, no := x.routeOver(s.sp.seed, s.f, []span{{placedKey(0, place{}), placedKey(0, lastPlace)}}); no == (obstacle{}) {
			best, found = r, true
		}
	}
	return best, found
}

// restart prepares for a second plan, which must not add the entries that the first one has added.
func (s *rankSearch) restart() {
	added, keep := map[string]bool{}, s.keep
	for _, x := range s.ranking.heap {
		added[string(x.Key)] = true
	}
	s.examined, s.keep = 0, func(r arena.Record) bool { return !added[string(r.Key())] && keep(r) }
}

// examine offers a record to the ranking. It returns false at the scan limit.
func (s *rankSearch) examine(r arena.Record) bool {
	if s.examined++; !s.allowScan && s.examined-1-s.ranking.sort.Limit > s.sp.scanLimit() {
		return false
	}
	if s.f.matches(kindOf(r), r.Value()) && s.keep(r) {
		s.ranking.Add(entryOf(r))
	}
	return true
}

func (s *rankSearch) examineOrder(order uint64) bool {
	r, ok := s.sp.table.ByOrder(order)
	if !ok {
		panic("space: index names an entry that is not there")
	}
	return s.examine(r)
}

// walk reads each span of an ordered index from the cursor to the end of the page. Like the other plans,
// it returns false at the scan limit.
func (s *rankSearch) walk(r *route) (ok bool) {
	sort, all := &s.ranking.sort, r.spans()
	if sort.sql.NullsLast {
		all = withNullsLast(all)
	}
	spans, descending := slices.All(all), sort.Descending
	iterate, direction := r.index.sorted.AscendFrom, 1
	if descending {
		spans, iterate, direction = slices.Backward(all), r.index.sorted.DescendFrom, -1
	}
	beyond := func(a, b pairtree.Triple) bool {
		a, b = sort.inSortOrder(a), sort.inSortOrder(b)
		return slices.Compare(a[:], b[:]) == direction
	}
	for _, p := range spans {
		from, to := p.ends()
		if descending {
			from, to = to, from
		}
		if after := s.ranking.after; after != nil {
			if at := p.position(after, descending); beyond(at, from) {
				from = at
			}
		}
		if beyond(from, to) {
			continue
		}
		low, high := p.ends()
		ok = true
		iterate(from, func(t pairtree.Triple) bool {
			if slices.Compare(t[:], low[:]) < 0 || slices.Compare(t[:], high[:]) > 0 || s.ranking.full() && beyond(t, p.position(s.ranking.heap[0], !descending)) {
				return false
			}
			ok = s.examineOrder(t[2])
			return ok
		})
		if !ok {
			return false
		}
	}
	return true
}

// ends returns the first and the last possible key of a span in an ordered index.
func (s span) ends() (low, high pairtree.Triple) {
	return pairtree.Triple{s.low.hi, s.low.lo, 0}, pairtree.Triple{s.high.hi, s.high.lo, math.MaxUint64}
}

// position returns the key that an entry would have under the span's hash. The index does not sort the
// values that share a place, so for those it returns the high or the low end of the place.
func (s span) position(e *rankedEntry, high bool) pairtree.Triple {
	at, order := placeOf(e.by), e.Order
	if at.shared() {
		order = uint64(boolByte(high)) * math.MaxUint64
	}
	k := placedKey(uint32(s.low.hi>>32), at)
	return pairtree.Triple{k.hi, k.lo, order}
}

// readRoute examines all candidates of a route.
func (s *rankSearch) readRoute(r *route) bool {
	ok := true
	for _, p := range r.spans() {
		if low, high := p.ends(); r.index.Ordered {
			r.index.sorted.AscendFrom(low, func(t pairtree.Triple) bool {
				if slices.Compare(t[:], high[:]) > 0 {
					return false
				}
				ok = s.examineOrder(t[2])
				return ok
			})
		} else {
			r.index.hashed.AscendFrom(pairtree.Pair{p.low.hi, 0}, func(t pairtree.Pair) bool {
				if t[0] != p.low.hi {
					return false
				}
				ok = s.examineOrder(t[1])
				return ok
			})
		}
		if !ok {
			return false
		}
	}
	return true
}

// readAll examines all entries.
func (s *rankSearch) readAll() bool {
	for r := range s.sp.visible(0) {
		if !s.examine(r) {
			return false
		}
	}
	return true
}

// byOrderNumber serves a page without a sort field, whose order is that of an ordinary search.
func (s *rankSearch) byOrderNumber() Code {
	from := uint64(0)
	if after := s.ranking.after; after != nil {
		from = after.Order
	}
	return s.sp.match(s.f, from, s.allowScan, func(r arena.Record) bool {
		if s.keep(r) {
			s.ranking.Add(entryOf(r))
		}
		return !s.ranking.full() || r.Order() < s.ranking.heap[0].Order
	})
}
