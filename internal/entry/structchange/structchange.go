// Package structchange has the pure functions that consumers of a changelog need for structures.
//
// The elements of a snapshot travel as changes too: see [Puts]. So a consumer reads elements in one form.
package structchange

import (
	"bytes"
	"iter"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// overhead is what an element counts in a page beyond its bytes.
const overhead = 32

// Any reports whether one of the changes is of a structure.
func Any(changes []space.Change) bool {
	for i := range changes {
		if changes[i].Kind.IsStructure() {
			return true
		}
	}
	return false
}

// Put returns the change that stands for an element of a snapshot. Its Seq is the version of the root.
func Put(id space.ID, root *space.Entry, x structure.Element) space.Change {
	return space.Change{
		Seq: root.Version, Op: space.ElementPut, Space: id, Kind: root.Kind, Key: root.Key, Order: root.Order, Element: x.ID, Value: x.Value,
	}
}

// Puts yields the elements of the structures among some entries of an image, in pages of at most maxChanges
// changes and about maxBytes. The caller may keep the pages.
func Puts(img *space.Image, id space.ID, entries []space.Entry, maxChanges, maxBytes int) iter.Seq[[]space.Change] {
	return func(yield func([]space.Change) bool) {
		var page []space.Change
		size := 0
		for i := range entries {
			root := &entries[i]
			if !root.Kind.IsStructure() {
				continue
			}
			for x := range img.Elements(id, root).All() {
				page, size = append(page, Put(id, root, x)), size+len(root.Key)+len(x.ID)+len(x.Value)+overhead
				if len(page) < maxChanges && size < maxBytes {
					continue
				}
				if !yield(page) {
					return
				}
				page, size = nil, 0
			}
		}
		if len(page) > 0 {
			yield(page)
		}
	}
}

// Compact removes from whole commands the changes for which drop returns true, in place, and corrects More.
func Compact(changes []space.Change, drop func(i int) bool) []space.Change {
	kept, command := changes[:0], 0
	for i := range changes {
		last := changes[i].More == 0
		if !drop(i) {
			kept = append(kept, changes[i])
		}
		for ; last && command < len(kept); command++ {
			kept[command].More = len(kept) - 1 - command
		}
	}
	clear(changes[len(kept):])
	return kept
}

// Omit removes the changes of structures from whole commands, in place, for a consumer that knows none. If a
// structure takes the place of a plain entry, the removal of that entry remains.
func Omit(changes []space.Change) []space.Change {
	return Compact(changes, func(i int) bool {
		c := &changes[i]
		if c.Op == space.Updated && c.Cause == space.Replaced {
			c.Op, c.Kind, c.Value, c.Deadline, c.Attempts = space.Removed, space.KindBytes, nil, space.Never, 0
		}
		return c.Kind.IsStructure()
	})
}

// Superseded reports for each of a partition's changes whether it is a put or removal of one element that a later
// change overrides, or any change of elements before the removal of their structure.
//
// Among the others no two name the same element, and no put precedes a range that covers it. So a consumer may
// apply all removals to what it had before these changes, and then all puts.
func Superseded(changes []space.Change) []bool {
	superseded := make([]bool, len(changes))
	structures := map[structureID]*laterChanges{}
	for i := len(changes) - 1; i >= 0; i-- {
		c := &changes[i]
		if !c.Op.OfElements() && (c.Op != space.Removed || !c.Kind.IsStructure()) {
			continue
		}
		id := structureID{c.Space, c.Order}
		if structures[id] == nil {
			structures[id] = &laterChanges{elements: map[string]bool{}}
		}
		superseded[i] = structures[id].override(c)
	}
	return superseded
}

type structureID struct {
	space space.ID
	order uint64
}

// laterChanges sums up the changes of one structure from the last one backwards.
type laterChanges struct {
	removed  bool
	elements map[string]bool
	ranges   []idRange // disjoint and ascending
}

type idRange struct{ first, last []byte }

// override takes the preceding change, and reports whether the later ones override it.
func (l *laterChanges) override(c *space.Change) bool {
	if c.Op == space.Removed {
		l.removed = true
		return false
	}
	if l.removed {
		return true
	}
	at, _ := slices.BinarySearchFunc(l.ranges, c.Element, func(r idRange, id []byte) int { return bytes.Compare(r.last, id) })
	if c.Op == space.ElementsRemoved {
		l.addRange(at, idRange{c.Element, c.Value})
		return false
	}
	if l.elements[string(c.Element)] || at < len(l.ranges) && bytes.Compare(l.ranges[at].first, c.Element) <= 0 {
		return true
	}
	l.elements[string(c.Element)] = true
	return false
}

// addRange merges a range with those that it overlaps, the first of which may be at the given index.
func (l *laterChanges) addRange(at int, r idRange) {
	end := at
	for ; end < len(l.ranges) && bytes.Compare(l.ranges[end].first, r.last) <= 0; end++ {
		other := l.ranges[end]
		r.first = slices.MinFunc([][]byte{r.first, other.first}, bytes.Compare)
		r.last = slices.MaxFunc([][]byte{r.last, other.last}, bytes.Compare)
	}
	l.ranges = slices.Replace(l.ranges, at, end, r)
}
