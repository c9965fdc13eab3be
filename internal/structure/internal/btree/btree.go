// Package btree is a persistent B+tree of byte strings with access by rank.
//
// A write copies the path from the root to its leaf (path copying), so a copy of a [Tree] costs O(1) and
// can be read by any goroutine while the original changes. To amortize that, every node records the
// [Owner] that made it, and further writes of that owner modify it in place. A tree must not be shared
// before its owner has been dropped.
//
// A leaf is one packed byte slice, so the garbage collector sees a pointer for each leaf and not for
// each item. Bytes in a leaf are never overwritten: keys and values that a tree returns stay valid.
package btree

import (
	"bytes"
	"iter"
	"slices"
)

const (
	// maxLeafBytes and maxChildren bound what a write copies. A larger item gets a leaf of its own.
	maxLeafBytes = 1024
	maxChildren  = 32
	// nodeBytes estimates the memory of a leaf beyond its items, with its share of the branches.
	nodeBytes = 160
)

// Owner identifies a sequence of writes. It must not have size zero, because its address is the identity.
type Owner struct{ _ byte }

// Tree maps keys to values, ordered by key. The zero value is empty.
type Tree struct{ root *node }

// node is a leaf, or a branch if it has children. No node is empty.
type node struct {
	owner *Owner
	count int // of the items below
	size  int // of the packed items below, in bytes
	items []byte

	children []child
	// bounds[i] is above all keys of children[i], and at most the first key of children[i+1]. Copies of a
	// branch share the slice, so it is replaced and never modified.
	bounds [][]byte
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
	at := seek(n.items, key)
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
	key, value, _ = next(n.items[offset(n.items, rank):])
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
		return walkLeaf(n.items, max(lo, 0), min(hi, n.count), reverse, yield)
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

func (n *node) childFor(key []byte) int {
	i, exact := slices.BinarySearchFunc(n.bounds, key, bytes.Compare)
	if exact {
		i++
	}
	return i
}

// ownedBy returns the node if it may be modified in place, and otherwise a copy.
func (n *node) ownedBy(o *Owner) *node {
	if n.owner == o {
		return n
	}
	return &node{owner: o, count: n.count, size: n.size, items: slices.Clip(n.items), children: slices.Clone(n.children), bounds: n.bounds}
}

// recount recomputes the totals of a branch.
func (n *node) recount() *node {
	n.count, n.size = 0, 0
	for _, c := range n.children {
		n.count, n.size = n.count+c.count, n.size+c.size
	}
	return n
}
