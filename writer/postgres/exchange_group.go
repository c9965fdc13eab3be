package postgres

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// bundle is letters of one partition that are written all or none: those of a key, with the
// rest of their commands, with all letters of the keys of those, and so on.
type bundle struct {
	items []item    // in the order of Seq
	needs []*bundle // whose rows hold values that it wants
	stuck bool      // it cannot be written, whatever becomes of other bundles
}

// bundleLetters divides all letters of a partition, given in the order of Seq, into bundles. One
// is stuck if it was refused for more than unique values, or if its space is gone or has a letter
// itself: these are an operator's.
func bundleLetters(p space.PartitionID, letters []datapump.DeadLetter, known places) ([]*bundle, error) {
	items := make([]item, len(letters))
	parent := make([]int, len(letters)) // a forest with a tree for each bundle
	root := func(i int) int {
		for ; parent[i] != i; i = parent[i] {
			parent[i] = parent[parent[i]]
		}
		return i
	}
	last := map[entryID]int{}
	for i := range letters {
		c, _, err := space.DecodeChange(letters[i].Change)
		if err != nil {
			return nil, err
		}
		items[i], parent[i] = item{p, &c}, i
		id := entryID{place{p, c.Space}, string(c.Key)}
		if before, ok := last[id]; ok {
			parent[root(before)] = i
		}
		if i > 0 && items[i-1].change.More > 0 {
			parent[root(i-1)] = i
		}
		last[id] = i
	}
	var all []*bundle
	byRoot := map[int]*bundle{}
	for i, x := range items {
		b := byRoot[root(i)]
		if b == nil {
			b = new(bundle)
			byRoot[root(i)], all = b, append(all, b)
		}
		at := place{p, x.change.Space}
		_, spaceHeld := last[entryID{at, ""}]
		other := !letters[i].Parked && !strings.HasSuffix(letters[i].Reason, duplicateReason)
		b.items, b.stuck = append(b.items, x), b.stuck || other || spaceHeld || known[at] == nil
	}
	return all, nil
}

// group is bundles that need each other.
type group []*bundle

// blocked reports whether a bundle of the group is stuck, or needs one that is. All are then.
func (g group) blocked() bool {
	for _, b := range g {
		if b.stuck || slices.ContainsFunc(b.needs, func(o *bundle) bool { return o.stuck }) {
			g.block()
			return true
		}
	}
	return false
}

func (g group) block() {
	for _, b := range g {
		b.stuck = true
	}
}

// groupBundles returns the groups that are not blocked, each after those that it needs: the
// strongly connected components, by Tarjan's algorithm.
func groupBundles(all []*bundle) (groups []group) {
	var stack []*bundle
	low := map[*bundle]int{} // the lowest place in stack that it leads to; len(all) once it has left
	var visit func(*bundle) int
	visit = func(b *bundle) int {
		if at, seen := low[b]; seen {
			return at
		}
		at := len(stack)
		stack, low[b] = append(stack, b), at
		for _, o := range b.needs {
			reached := visit(o)
			low[b] = min(low[b], reached)
		}
		if low[b] == at {
			g := group(slices.Clone(stack[at:]))
			stack = stack[:at]
			for _, o := range g {
				low[o] = len(all)
			}
			if !g.blocked() {
				groups = append(groups, g)
			}
		}
		return low[b]
	}
	for _, b := range all {
		visit(b)
	}
	return groups
}
