package room

import "math/bits"

// feistelRounds is more than the four that wide blocks need, because a room may have only a few visitors.
const feistelRounds = 12

// shuffle is a random order of the positions from From up to To. It is computed from the seed, so it takes no memory
// for each visitor.
type shuffle struct {
	From int64 `grid:"from"`
	To   int64 `grid:"to"`
	Seed int64 `grid:"seed"`
}

// apply returns where the shuffle moves a position. It is a Feistel network over the next power of four, with cycle
// walking: a result beyond the range is permuted again.
func (s shuffle) apply(position int64) int64 {
	if position < s.From || position >= s.To {
		return position
	}
	size, x := uint64(s.To-s.From), uint64(position-s.From)
	half := max(bits.Len64(size-1)+1, 4) / 2
	mask := uint64(1)<<half - 1
	for {
		left, right := x>>half, x&mask
		for round := range uint64(feistelRounds) {
			left, right = right, left^mix(mix(uint64(s.Seed)+round)^right)&mask
		}
		if x = left<<half | right; x < size {
			return s.From + int64(x)
		}
	}
}

// mix is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014).
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
