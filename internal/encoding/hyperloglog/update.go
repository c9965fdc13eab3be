package hyperloglog

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// updateBytes is the size of one update: the index of a register in big-endian order, and a rank.
	updateBytes = 3
	// hashSeed is the seed that Redis uses.
	hashSeed = 0xadc83b19
)

// Updates returns what adding the elements does to any value: the least rank of some registers, in ascending order of
// their indexes. It has at most 48 KiB, however many elements there are.
func Updates(elements [][]byte) []byte {
	packed := make([]uint32, len(elements))
	for i, element := range elements {
		h := murmur64A(element, hashSeed)
		packed[i] = uint32(h%registers)<<8 | uint32(min(bits.TrailingZeros64(h>>indexBits)+1, maxRank))
	}
	slices.Sort(packed)
	updates := make([]byte, 0, updateBytes*min(len(packed), registers))
	for i, u := range packed {
		if i == len(packed)-1 || packed[i+1]>>8 != u>>8 { // the highest rank of its register
			updates = append(updates, byte(u>>16), byte(u>>8), byte(u))
		}
	}
	return updates
}

func murmur64A(data []byte, seed uint64) uint64 {
	const multiplier, shift = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(data))*multiplier
	for ; len(data) >= 8; data = data[8:] {
		k := binary.LittleEndian.Uint64(data) * multiplier
		h = (h ^ (k^k>>shift)*multiplier) * multiplier
	}
	if len(data) > 0 {
		var tail [8]byte
		copy(tail[:], data)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * multiplier
	}
	h = (h ^ h>>shift) * multiplier
	return h ^ h>>shift
}

// ValidUpdates reports whether updates has the form of a result of [Updates].
func ValidUpdates(updates []byte) bool {
	for last := -1; len(updates) >= updateBytes; updates = updates[updateBytes:] {
		index, rank := firstUpdate(updates)
		if index <= last || index >= registers || rank == 0 || rank > maxRank {
			return false
		}
		last = index
	}
	return len(updates) == 0
}

func firstUpdate(updates []byte) (index int, rank uint8) {
	return int(binary.BigEndian.Uint16(updates)), updates[2]
}

// Apply appends the value that valid updates make of value. If they raise no register, it appends nothing. It fails
// with ErrFormat or ErrDamaged.
func Apply(dst, value, updates []byte) ([]byte, error) {
	switch packed, err := isDense(value); {
	case err != nil:
		return dst, err
	case packed:
		return applyDense(dst, value, updates), nil
	}
	return applySparse(dst, value, updates)
}

func applyDense(dst, value, updates []byte) []byte {
	start := len(dst)
	for ; len(updates) > 0; updates = updates[updateBytes:] {
		if index, rank := firstUpdate(updates); rank > denseRank(value, index) {
			if len(dst) == start {
				dst = append(appendHeader(dst, value, dense), value[headerBytes:]...)
			}
			setDenseRank(dst[start:], index, rank)
		}
	}
	return dst
}

// applySparse merges the runs with the updates in one pass, so its time follows the size of the value.
func applySparse(dst, value, updates []byte) ([]byte, error) {
	w, rest, raised := sparseWriter{out: appendHeader(dst, value, sparse)}, updates, false
	err := eachRun(value, func(first, n int, old uint8) {
		end := first + n
		for ; len(rest) > 0; rest = rest[updateBytes:] {
			index, rank := firstUpdate(rest)
			if index >= end {
				break
			}
			w.add(old, index-first)
			w.add(max(old, rank), 1)
			first, raised = index+1, raised || rank > old
		}
		w.add(old, end-first)
	})
	switch out := w.finish(); {
	case err != nil || !raised:
		return dst, err
	case !w.overflow && len(out)-len(dst) <= maxSparseBytes:
		return out, nil
	}
	var u Union
	for ; len(updates) > 0; updates = updates[updateBytes:] {
		index, rank := firstUpdate(updates)
		u.ranks[index] = rank
	}
	err = u.Add(value)
	return u.appendDense(dst, value), err
}
