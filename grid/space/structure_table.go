package space

import (
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

const (
	trieBits  = 4
	trieWidth = 1 << trieBits
)

// structureTable has the structures of one space, by the order number of their roots.
//
// It is a trie over the digits of that number, lowest first. The writer stores pointers atomically, so readers
// need no lock. A cut is O(1): the first write to a branch after it copies the branch.
type structureTable struct {
	root  atomic.Pointer[trieNode]
	bytes atomic.Int64
	cuts  uint64
}

// trieNode is a branch if it has children, and otherwise an immutable leaf. A leaf lies at the first level at
// which no other number has the same digits. nil is an empty trie.
type trieNode struct {
	children *[trieWidth]atomic.Pointer[trieNode]
	cut      uint64 // of a branch: the cuts before it was made

	order     uint64
	version   Seq // of the root, which lets a reader match the two
	structure *structure.Structure
}

// current returns the trie, which keeps changing.
func (t *structureTable) current() *trieNode { return t.root.Load() }

// freeze returns the trie as it is now.
func (t *structureTable) freeze() *trieNode {
	t.cuts++
	return t.current()
}

// get returns the leaf of a root, which is empty if there is none.
func (t *structureTable) get(order uint64) trieNode { return t.current().get(order) }

func (n *trieNode) get(order uint64) trieNode {
	for digits := order; n != nil && n.children != nil; digits >>= trieBits {
		n = n.children[digits%trieWidth].Load()
	}
	if n == nil || n.order != order {
		return trieNode{}
	}
	return *n
}

// of returns the structure of an entry, or nil if the trie has none for that version of it.
func (n *trieNode) of(e *Entry) *structure.Structure {
	if leaf := n.get(e.Order); leaf.version == e.Version {
		return leaf.structure
	}
	return nil
}

// set stores the structure of a root. nil removes it.
func (t *structureTable) set(order uint64, version Seq, s *structure.Structure) {
	var leaf *trieNode
	grown := int64(0)
	if s != nil {
		leaf, grown = &trieNode{order: order, version: version, structure: s}, s.Bytes()
	}
	if old := t.get(order).structure; old != nil {
		grown -= old.Bytes()
	}
	t.bytes.Add(grown)
	t.root.Store(t.replace(t.current(), 0, order, leaf))
}

// replace returns what takes the place of n, which lies below the lowest shift bits of order.
func (t *structureTable) replace(n *trieNode, shift uint, order uint64, leaf *trieNode) *trieNode {
	switch {
	case n == nil, n.children == nil && n.order == order:
		return leaf
	case n.children == nil && leaf == nil:
		return n
	case n.children == nil || n.cut != t.cuts:
		n = t.branchFor(n, shift)
	}
	slot := &n.children[order>>shift%trieWidth]
	if slot.Store(t.replace(slot.Load(), shift+trieBits, order, leaf)); leaf != nil {
		return n
	}
	var only *trieNode
	for i := range n.children {
		if child := n.children[i].Load(); child != nil {
			if only != nil || child.children != nil {
				return n
			}
			only = child
		}
	}
	return only
}

// branchFor returns a new branch with the children of a branch, or with a leaf as its child.
func (t *structureTable) branchFor(n *trieNode, shift uint) *trieNode {
	b := &trieNode{children: new([trieWidth]atomic.Pointer[trieNode]), cut: t.cuts}
	if n.children == nil {
		b.children[n.order>>shift%trieWidth].Store(n)
		return b
	}
	for i := range b.children {
		b.children[i].Store(n.children[i].Load())
	}
	return b
}
