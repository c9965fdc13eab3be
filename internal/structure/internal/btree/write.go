package btree

import "slices"

// Put sets the value of a key. It copies both.
func (t *Tree) Put(o *Owner, key, value []byte) {
	if t.root == nil {
		t.root = newLeaf(o, appendItem(make([]byte, 0, itemSize(key, value)), key, value), 1)
		return
	}
	left, right, bound := t.root.put(o, key, value)
	if t.root = left; right != nil {
		t.root = (&node{owner: o, children: []child{childOf(left), childOf(right)}, bounds: [][]byte{bound}}).recount()
	}
}

// put returns the node that replaces n. After a split it also returns a second one, and the bound between them.
func (n *node) put(o *Owner, key, value []byte) (left, right *node, bound []byte) {
	if n.children == nil {
		if left, right = n.putInLeaf(o, key, value); right != nil {
			bound = boundBetween(left, right)
		}
		return left, right, bound
	}
	n = n.ownedBy(o)
	i := n.childFor(key)
	count, size := n.children[i].count, n.children[i].size
	left, right, bound = n.children[i].put(o, key, value)
	n.children[i] = childOf(left)
	if right == nil {
		n.count, n.size = n.count+left.count-count, n.size+left.size-size
		return n, nil, nil
	}
	n.children = slices.Insert(n.children, i+1, childOf(right))
	n.bounds = slices.Concat(n.bounds[:i], [][]byte{bound}, n.bounds[i:])
	if len(n.children) <= maxChildren {
		return n.recount(), nil, nil
	}
	half := len(n.children) / 2
	left = &node{owner: o, children: slices.Clone(n.children[:half]), bounds: slices.Clone(n.bounds[:half-1])}
	right = &node{owner: o, children: slices.Clone(n.children[half:]), bounds: slices.Clone(n.bounds[half:])}
	return left.recount(), right.recount(), n.bounds[half-1]
}

// Cut removes the items with ranks from lo up to but excluding hi, in O(log n) however many they are.
func (t *Tree) Cut(o *Owner, lo, hi int) {
	if lo >= hi || lo >= t.Len() || hi <= 0 {
		return
	}
	t.root = t.root.cut(o, lo, hi)
	for t.root != nil && len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
}

// cut returns the node that replaces n, or nil if nothing is left of it. The range overlaps the node.
func (n *node) cut(o *Owner, lo, hi int) *node {
	if lo, hi = max(lo, 0), min(hi, n.count); hi-lo == n.count {
		return nil
	}
	if n = n.ownedBy(o); n.children == nil {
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
		if rest := n.children[i].cut(o, lo, hi); rest != nil {
			n.children[i], n.size = childOf(rest), n.size+rest.size
			i++
		} else {
			n.dropChild(i, max(i-1, 0))
		}
		lo, hi = lo-span, hi-span
	}
	for i = min(i, len(n.children)-1); i >= max(first, 1); i-- {
		n.mergeIfSmall(o, i)
	}
	return n
}

// dropChild removes a child and a bound from an owned branch that has at least two children.
func (n *node) dropChild(i, bound int) {
	n.children = slices.Delete(n.children, i, i+1)
	n.bounds = slices.Concat(n.bounds[:bound], n.bounds[bound+1:])
}

// mergeIfSmall merges child i into the one before it, if together they fill at most half a node. That keeps
// the tree compact, and leaves room so that the next put does not split them again.
func (n *node) mergeIfSmall(o *Owner, i int) {
	var merged *node
	switch a, b := n.children[i-1], n.children[i]; {
	case a.children == nil && a.size+b.size <= maxLeafBytes/2:
		merged = newLeaf(o, slices.Concat(a.items, b.items), a.count+b.count)
	case a.children != nil && len(a.children)+len(b.children) <= maxChildren/2:
		merged = &node{
			owner: o, count: a.count + b.count, size: a.size + b.size,
			children: slices.Concat(a.children, b.children), bounds: slices.Concat(a.bounds, n.bounds[i-1:i], b.bounds),
		}
	default:
		return
	}
	n.children[i-1] = childOf(merged)
	n.dropChild(i, i-1)
}
