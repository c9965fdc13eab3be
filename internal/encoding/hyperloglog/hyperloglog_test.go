package hyperloglog

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"testing"
)

// Counts and values are compared with Redis in gateway/resp.

func add(t *testing.T, value []byte, first, end int) []byte {
	t.Helper()
	var elements [][]byte
	for i := first; i < end; i++ {
		elements = append(elements, []byte(strconv.Itoa(i)))
	}
	out, err := Apply(nil, value, Updates(elements))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// The estimate is within four standard errors at every size. A value becomes dense at its limit, and known elements
// change nothing.
func TestEstimates(t *testing.T) {
	value := Empty()
	for first, end := 0, 1; end < 300_000; first, end = end, 2*end {
		value = add(t, value, first, end)
		if n, err := Count(value); err != nil || math.Abs(float64(n)/float64(end)-1) > 4*0.0081 {
			t.Errorf("%d elements count as %d: %v", end, n, err)
		}
		if isSparse := len(value) <= maxSparseBytes; isSparse != (end <= 1024) || !isSparse && len(value) != denseBytes {
			t.Errorf("%d elements take %d bytes", end, len(value))
		}
		if again := add(t, value, first, end); again != nil {
			t.Errorf("known elements change a value of %d", end)
		}
	}
}

// A rank that the sparse encoding cannot hold makes a value dense.
func TestHighRankIsKept(t *testing.T) {
	value, err := Apply(nil, Empty(), []byte{0x3f, 0xff, maxSparseRank + 1})
	if err != nil || len(value) != denseBytes || denseRank(value, registers-1) != maxSparseRank+1 {
		t.Errorf("%d bytes, %v", len(value), err)
	}
}

// No value causes a panic or is modified. Apply refuses what a union refuses, and otherwise raises exactly its registers.
func FuzzApply(f *testing.F) {
	f.Add(Empty(), Updates([][]byte{{1}, {2}}))
	f.Add(append(Empty(), 0x80), []byte{0, 0, 1})
	f.Add(Empty()[:headerBytes+1], []byte{0, 0, 40})
	f.Add(new(Union).appendDense(nil, nil), []byte{0, 1, maxRank})
	f.Fuzz(func(t *testing.T, value, updates []byte) {
		if !ValidUpdates(updates) {
			updates = Updates([][]byte{updates})
		}
		before := bytes.Clone(value)
		var want, got Union
		refusal := want.Add(value)
		out, err := Apply([]byte("x"), value, updates)
		if !errors.Is(err, refusal) || !bytes.Equal(value, before) || out[0] != 'x' {
			t.Fatalf("%v, want %v", err, refusal)
		}
		if err != nil {
			return
		}
		for ; len(updates) > 0; updates = updates[updateBytes:] {
			index, rank := firstUpdate(updates)
			want.ranks[index] = max(want.ranks[index], rank)
		}
		if len(out) > 1 {
			value = out[1:]
		}
		if err := got.Add(value); err != nil || got.ranks != want.ranks || got.Count() < 0 {
			t.Errorf("%q has other registers: %v", value, err)
		}
	})
}
