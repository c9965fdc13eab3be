package btree

import (
	"bytes"
	"encoding/binary"
)

// A branch has one bound fewer than children. Bound i is above all keys of child i, and at most the first key of
// the next one. The bounds are packed for a binary search: the offset of each and of their end, and then their
// bytes. Copies of a branch share them, so they are replaced and never modified.

const offsetBytes = 4

// boundsRoom holds the bounds of a branch that is about to be split.
type boundsRoom [maxChildren][]byte

func packBounds(bounds [][]byte) []byte {
	at := offsetBytes * (len(bounds) + 1)
	size := at
	for _, b := range bounds {
		size += len(b)
	}
	data := make([]byte, at, size)
	for i, b := range bounds {
		binary.LittleEndian.PutUint32(data[offsetBytes*i:], uint32(len(data)))
		data = append(data, b...)
	}
	binary.LittleEndian.PutUint32(data[at-offsetBytes:], uint32(size))
	return data
}

func (n *node) bound(i int) []byte {
	both := binary.LittleEndian.Uint64(n.data[offsetBytes*i:])
	return n.data[uint32(both) : both>>32]
}

func (n *node) appendBounds(dst [][]byte) [][]byte {
	for i := range len(n.children) - 1 {
		dst = append(dst, n.bound(i))
	}
	return dst
}

// childFor returns the index of the child in which a key belongs.
func (n *node) childFor(key []byte) int {
	lo, hi := 0, len(n.children)-1
	for lo < hi {
		if mid := (lo + hi) / 2; bytes.Compare(n.bound(mid), key) <= 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// boundBetween returns the shortest key that is above all keys of a leaf, and at most the first key of the
// next one.
func boundBetween(left, right *node) []byte {
	last, _, _ := next(left.items()[offset(left.items(), left.count-1):])
	first, _, _ := next(right.items())
	n := 0
	for n < len(last) && last[n] == first[n] {
		n++
	}
	return first[:n+1]
}
