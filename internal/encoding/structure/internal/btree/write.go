package btree

import "slices"

// Put sets the value of a key. It copies both.
func (t *Tree) Put(key, value []byte) {
	if t.root == nil {
		t.root = newLeaf(t.gen, appendItem(make([]byte, 0, itemSize(key, value)), key, value), 1)
		return
	}
	left, right, bound := t.root.put(t.gen, key, value)
	if t.root = left; right != nil {
		t.root = newBranch(t.gen, []child{childOf(left), childOf(right)}, [][]byte{bound})
	}
}

func newBranch(g generation, children []child, bounds [][]byte) *node {
	return (&node{gen: g, children: children, data: packBounds(bounds)}).recount()
}

// put returns the node that replaces n. After a split it also returns a second one, and the bound between them.
func (n *node) put(g generation, key, value []byte) (left, right *node, bound []byte) {
	if n.children == nil {
		if left, right = n.putInLeaf(g, key, value); right != nil {
			bound = boundBetween(left, right)
		}
		return left, right, bound
	}
	n = n.ownedBy(g)
	i := n.childFor(key)
	count, size := n.children[i].count, n.children[i].size
	left, right, bound = n.children[i].put(g, key, value)
	n.children[i] = childOf(left)
	n.count, n.size = n.count+left.count-count, n.size+left.size-size
	if right == nil {
		return n, nil, nil
	}
	var room boundsRoom
	bounds := slices.Insert(n.appendBounds(room[:0]), i, bound)
	n.children = slices.Insert(n.children, i+1, childOf(right))
	if len(n.children) <= maxChildren {
		n.data, n.count, n.size = packBounds(bounds), n.count+right.count, n.size+right.size
		return n, nil, nil
	}
	half := len(n.children) / 2
	return newBranch(g, slices.Clone(n.children[:half]), bounds[:half-1]), newBranch(g, slices.Clone(n.children[half:]), bounds[half:]), bounds[half-1]
}

// Cut removes the items with ranks from lo up to but excluding hi, in O(log n) however many they are.
func (t *Tree) Cut(lo, hi int) {
	if lo >= hi || lo >= t.Len() || hi <= 0 {
		return
	}
	t.root = t.root.cut(t.gen, lo, hi)
	for t.root != nil && len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
}

// cut returns the node that replaces n, or nil if nothing is left of it. The range overlaps the node.
func (n *node) cut(g generation, lo, hi int) *node {
	if lo, hi = max(lo, 0), min(hi, n.count); hi-lo == n.count {
		return nil
	}
	if n = n.ownedBy(g); n.children == nil {
		n.cutFromLeaf(lo, hi)
		return n
	}
	n.count -= hi - lo
	i := 0
	for ; lo >= n.children[i].rankSpan; i++ {
		lo, hi = lo-n.children[i].rankSpan, hi-n.children[i].rankSpan
	}
	first := i
	for hi > 0 {
		span := n.children[i].rankSpan
		n.size -= n.children[i].size
		if rest := n.children[i].cut(g, lo, hi); rest != nil {
			n.children[i], n.size = childOf(rest), n.size+rest.size
			i++
		} else {
			n.dropChild(i, max(i-1, 0))
		}
		lo, hi = lo-span, hi-span
	}
	for i = min(i, len(n.children)-1); i >= max(first, 1); i-- {
		n.mergeIfSmall(g, i)
	}
	return n
}

// dropChild removes a child and a bound from an owned branch that has at least two children.
func (n *node) dropChild(i, bound int) {
	var room boundsRoom
	n.data = packBounds(slices.Delete(n.appendBounds(room[:0]), bound, bound+1))
	n.children = slices.Delete(n.children, i, i+1)
}

// mergeIfSmall merges child i into the one before it, if together they fill at most half a node. That keeps
// the tree compact, and leaves room so that the next put does not split them again.
func (n *node) mergeIfSmall(g generation, i int) {
	var merged *node
	switch a, b := n.children[i-1], n.children[i]; {
	case a.children == nil && a.size+b.size <= maxLeafBytes/2:
		merged = newLeaf(g, slices.Concat(a.items(), b.items()), a.count+b.count)
	case a.children != nil && len(a.children)+len(b.children) <= maxChildren/2:
		var room boundsRoom
		merged = newBranch(g, slices.Concat(a.children, b.children), b.appendBounds(append(a.appendBounds(room[:0]), n.bound(i-1))))
	default:
		return
	}
	n.children[i-1] = childOf(merged)
	n.dropChild(i, i-1)
}
