package arena

import "iter"

// Shuffled yields every entry once, in the order of the index and from the place that seed selects. That order depends on
// the hashes of the keys alone, so any prefix is a random sample. Only the writer may call it, and must not write
// inside the loop.
func (t *Table) Shuffled(seed uint64) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		dir := t.index.dir.Load()
		if dir == nil {
			return
		}
		first := int(seed >> (64 - dir.depth))
		for passed := 0; passed < len(dir.segments); {
			g := dir.segments[(first+passed)%len(dir.segments)].Load()
			if !t.walkSegment(g, g.home(seed&tagMask), yield) {
				return
			}
			// A segment fills an aligned run of the directory, so this step ends in the next one only from the start of the run.
			run := 1 << (dir.depth - g.depth)
			if passed == 0 {
				first &^= run - 1
			}
			passed += run
		}
	}
}

// walkSegment yields the entries of a segment, from one slot on and around its end.
func (t *Table) walkSegment(g *segment, slot int, yield func(Record) bool) bool {
	for range g.slots {
		if r := ref(g.slots[slot] & refMask); r != 0 && !yield(t.lend(t.slabs.mustRecord(r))) {
			return false
		}
		slot = g.next(slot)
	}
	return true
}
