package btree

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// A leaf is a sequence of items. Each is the length of the key, the length of the value, the key and the
// value. The lengths are uvarints.

func itemSize(key, value []byte) int {
	uvarintLen := func(n int) int { return (bits.Len(uint(n|1)) + 6) / 7 }
	return uvarintLen(len(key)) + uvarintLen(len(value)) + len(key) + len(value)
}

func appendItem(dst, key, value []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(len(key))), uint64(len(value)))
	return append(append(dst, key...), value...)
}

// next returns the first item and its size.
func next(items []byte) (key, value []byte, size int) {
	k, v, at := int(items[0]), int(items[1]), 2
	if k|v >= 0x80 {
		keyLen, n := binary.Uvarint(items)
		valueLen, m := binary.Uvarint(items[n:])
		k, v, at = int(keyLen), int(valueLen), n+m
	}
	return items[at : at+k : at+k], items[at+k : at+k+v : at+k+v], at + k + v
}

// offset returns where the item of a rank starts.
func offset(items []byte, rank int) (at int) {
	for range rank {
		_, _, size := next(items[at:])
		at += size
	}
	return at
}

// position is the place of a key in a leaf. If the key is absent, start equals end.
type position struct {
	start, end, rank int
	value            []byte
}

func seek(items, key []byte) (p position) {
	for ; p.start < len(items); p.rank++ {
		k, v, size := next(items[p.start:])
		if c := bytes.Compare(k, key); c == 0 {
			p.end, p.value = p.start+size, v
			return p
		} else if c > 0 {
			break
		}
		p.start += size
	}
	p.end = p.start
	return p
}

func walkLeaf(items []byte, lo, hi int, reverse bool, yield func(key, value []byte) bool) bool {
	var room [64]int
	starts := room[:0]
	for at := offset(items, lo); lo < hi; lo++ {
		key, value, size := next(items[at:])
		if reverse {
			starts = append(starts, at)
		} else if !yield(key, value) {
			return false
		}
		at += size
	}
	for _, at := range slices.Backward(starts) {
		if key, value, _ := next(items[at:]); !yield(key, value) {
			return false
		}
	}
	return true
}

func newLeaf(o *Owner, items []byte, count int) *node {
	return &node{owner: o, count: count, size: len(items), items: items}
}

// putInLeaf is put for a leaf.
func (n *node) putInLeaf(o *Owner, key, value []byte) (left, right *node) {
	at, size := seek(n.items, key), itemSize(key, value)
	added := at.start == at.end
	// A full leaf that is extended at one end stays as it is, so queues fill their leaves completely and
	// a large item is not copied for its neighbours.
	if added && n.size+size > maxLeafBytes && (at.start == 0 || at.start == n.size) {
		single := newLeaf(o, appendItem(make([]byte, 0, size), key, value), 1)
		if at.start == 0 {
			return single, n
		}
		return n, single
	}
	inPlace := n.owner == o && at.start == n.size
	n = n.ownedBy(o)
	if inPlace {
		n.items = appendItem(n.items, key, value)
	} else {
		items := append(make([]byte, 0, n.size+size-(at.end-at.start)), n.items[:at.start]...)
		n.items = append(appendItem(items, key, value), n.items[at.end:]...)
	}
	if n.size = len(n.items); added {
		n.count++
	}
	if n.size <= maxLeafBytes || n.count == 1 {
		return n, nil
	}
	cut, rank := 0, 0
	for ; rank == 0 || cut < n.size/2 && rank < n.count-1; rank++ {
		_, _, size := next(n.items[cut:])
		cut += size
	}
	return newLeaf(o, bytes.Clone(n.items[:cut]), rank), newLeaf(o, bytes.Clone(n.items[cut:]), n.count-rank)
}

// cutFromLeaf removes some but not all items of an owned leaf. At the ends that needs no copy.
func (n *node) cutFromLeaf(lo, hi int) {
	from := offset(n.items, lo)
	switch to := from + offset(n.items[from:], hi-lo); {
	case to-from <= maxLeafBytes && from == 0:
		n.items = n.items[to:]
	case to-from <= maxLeafBytes && to == n.size:
		n.items = n.items[:from:from]
	default:
		n.items = slices.Concat(n.items[:from], n.items[to:])
	}
	n.count, n.size = n.count-(hi-lo), len(n.items)
}

// boundBetween returns the shortest key that is above all keys of a leaf, and at most the first key of the
// next one.
func boundBetween(left, right *node) []byte {
	last, _, _ := next(left.items[offset(left.items, left.count-1):])
	first, _, _ := next(right.items)
	n := 0
	for n < len(last) && last[n] == first[n] {
		n++
	}
	return bytes.Clone(first[:n+1])
}
