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

func newLeaf(g generation, items []byte, count int) *node {
	return &node{gen: g, count: count, size: len(items), data: items}
}

func (n *node) items() []byte { return n.data[len(n.data)-n.size:] }

// putInLeaf is put for a leaf.
func (n *node) putInLeaf(g generation, key, value []byte) (left, right *node) {
	old := n.items()
	at, size := seek(old, key), itemSize(key, value)
	added := at.start == at.end
	if added && (at.start == 0 || at.start == n.size) {
		return n.extendLeaf(g, at.start == 0, key, value)
	}
	items := append(make([]byte, 0, n.size+size-(at.end-at.start)), old[:at.start]...)
	items = append(appendItem(items, key, value), old[at.end:]...)
	n = n.ownedBy(g)
	if n.data, n.size = items, len(items); added {
		n.count++
	}
	if n.size <= maxLeafBytes || n.count == 1 {
		return n, nil
	}
	cut, rank := 0, 0
	for ; rank == 0 || cut < n.size/2 && rank < n.count-1; rank++ {
		_, _, size := next(items[cut:])
		cut += size
	}
	return newLeaf(g, bytes.Clone(items[:cut]), rank), newLeaf(g, bytes.Clone(items[cut:]), n.count-rank)
}

// extendLeaf adds an item at one end of a leaf. A full leaf stays as it is, so queues fill their leaves completely
// and a large item is not copied for its neighbours. If the generation has written to the leaf before, more items
// are likely to follow, and it reserves room for them.
func (n *node) extendLeaf(g generation, front bool, key, value []byte) (left, right *node) {
	size, room := itemSize(key, value), 0
	if n.size+size > maxLeafBytes {
		if n.gen == g && size <= maxLeafBytes/2 {
			room = maxLeafBytes
		}
		single := newLeaf(g, nil, 0)
		if single.addAtEnd(front, room, key, value); front {
			return single, n
		}
		return n, single
	}
	if n.gen == g {
		room = min(2*(n.size+size), maxLeafBytes)
	}
	n = n.ownedBy(g)
	n.addAtEnd(front, room, key, value)
	return n, nil
}

// addAtEnd adds a first or last item to an owned leaf. If that needs a new buffer, it has at least room bytes.
func (n *node) addAtEnd(front bool, room int, key, value []byte) {
	size := itemSize(key, value)
	switch room = max(room, n.size+size); {
	case front && len(n.data)-n.size < size:
		n.data = append(make([]byte, room-n.size, room), n.items()...)
	case !front && cap(n.data)-len(n.data) < size:
		n.data = append(make([]byte, 0, room), n.items()...)
	}
	if n.count, n.size = n.count+1, n.size+size; front {
		appendItem(n.items()[:0], key, value)
	} else {
		n.data = appendItem(n.data, key, value)
	}
}

// cutFromLeaf removes some but not all items of an owned leaf. At the ends that needs no copy.
func (n *node) cutFromLeaf(lo, hi int) {
	items := n.items()
	from := offset(items, lo)
	switch to := from + offset(items[from:], hi-lo); {
	case to-from <= maxLeafBytes && from == 0:
		n.data = items[to:]
	case to-from <= maxLeafBytes && to == n.size:
		n.data = items[:from:from]
	default:
		n.data = slices.Concat(items[:from], items[to:])
	}
	n.count, n.size = n.count-(hi-lo), len(n.data)
}
