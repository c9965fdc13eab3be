// Package btree is a persistent B+tree of byte strings with access by rank.
//
// A write copies the path from the root to its leaf (path copying), so a copy of a [Tree] costs O(1) and
// can be read by any goroutine while the original changes. To amortize that, every node records the
// generation of the tree that made it, and further writes of that generation modify it in place.
// [Tree.Fork] starts a new generation.
//
// The items of a leaf and the bounds of a branch are one packed byte slice each, so the garbage collector does
// not see a pointer for each key. Bytes in a leaf are never overwritten: keys and values that a tree returns stay valid.
package btree

import (
	"iter"
	"slices"
)

const (
	// maxLeafBytes and maxChildren bound what a write copies. A larger item gets a leaf of its own.
	maxLeafBytes = 1024
	maxChildren  = 32
	// nodeBytes estimates the memory of a leaf beyond its items, with its share of the branches.
	nodeBytes = 112
)

// Tree maps keys to values, ordered by key. The zero value is empty.
type Tree struct {
	root *node
	gen  generation // no node has a higher one
}

type generation uint64

// Fork makes further writes to t leave its earlier copies as they are. Call it before writing to a copy,
// and on the original after taking one.
func (t *Tree) Fork() { t.gen++ }

// node is a leaf, or a branch if it has children. No node is empty.
type node struct {
	gen   generation
	count int // of the items below
	size  int // of the packed items below, in bytes
	// data has the bounds of a branch. In a leaf it ends with the items, and has free room before them.
	data     []byte
	children []child
}

// child repeats the count of a node, so that a search by rank does not visit the nodes that it skips.
type child struct {
	*node
	rankSpan int
}

func childOf(n *node) child { return child{n, n.count} }

// Len returns the number of items.
func (t Tree) Len() int {
	if t.root == nil {
		return 0
	}
	return t.root.count
}

// Size returns the bytes of the packed items.
func (t Tree) Size() int {
	if t.root == nil {
		return 0
	}
	return t.root.size
}

// Bytes estimates the memory that the tree takes.
func (t Tree) Bytes() int {
	if t.root == nil {
		return 0
	}
	return t.root.size + (1+t.root.size/maxLeafBytes)*nodeBytes
}

// Find returns the value of a key, and the number of keys below it.
func (t Tree) Find(key []byte) (value []byte, rank int, found bool) {
	n := t.root
	if n == nil {
		return nil, 0, false
	}
	for n.children != nil {
		i := n.childFor(key)
		for _, c := range n.children[:i] {
			rank += c.rankSpan
		}
		n = n.children[i].node
	}
	at := seek(n.items(), key)
	return at.value, rank + at.rank, at.end > at.start
}

// Rank returns the number of keys below a key.
func (t Tree) Rank(key []byte) int {
	_, rank, _ := t.Find(key)
	return rank
}

// At returns the item of a rank, which must be below Len.
func (t Tree) At(rank int) (key, value []byte) {
	n := t.root
	for n.children != nil {
		i := 0
		for ; rank >= n.children[i].rankSpan; i++ {
			rank -= n.children[i].rankSpan
		}
		n = n.children[i].node
	}
	key, value, _ = next(n.items()[offset(n.items(), rank):])
	return key, value
}

// Range yields the items with ranks from lo up to but excluding hi, descending if reverse is set.
func (t Tree) Range(lo, hi int, reverse bool) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		if t.root != nil && lo < hi {
			t.root.walk(lo, hi, reverse, yield)
		}
	}
}

func (n *node) walk(lo, hi int, reverse bool, yield func(key, value []byte) bool) bool {
	if n.children == nil {
		return walkLeaf(n.items(), max(lo, 0), min(hi, n.count), reverse, yield)
	}
	if reverse {
		first := n.count
		for _, c := range slices.Backward(n.children) {
			if first -= c.rankSpan; first < hi && first+c.rankSpan > lo && !c.walk(lo-first, hi-first, true, yield) {
				return false
			}
		}
		return true
	}
	for _, c := range n.children {
		if hi > 0 && lo < c.rankSpan && !c.walk(lo, hi, false, yield) {
			return false
		}
		lo, hi = lo-c.rankSpan, hi-c.rankSpan
	}
	return true
}

// ownedBy returns the node if it may be modified in place, and otherwise a copy.
func (n *node) ownedBy(g generation) *node {
	switch {
	case n.gen == g:
		return n
	case n.children == nil:
		return newLeaf(g, slices.Clip(n.items()), n.count)
	}
	return &node{gen: g, count: n.count, size: n.size, data: n.data, children: slices.Clone(n.children)}
}

// recount recomputes the totals of a branch.
func (n *node) recount() *node {
	n.count, n.size = 0, 0
	for _, c := range n.children {
		n.count, n.size = n.count+c.count, n.size+c.size
	}
	return n
}
