package btree

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

type pair struct{ key, value string }

type returnedValue struct {
	value []byte
	was   string
}

func items(t Tree, lo, hi int, reverse bool) (all []pair) {
	for k, v := range t.Range(lo, hi, reverse) {
		all = append(all, pair{string(k), string(v)})
	}
	return all
}

// checkNode verifies the invariants below a node, and returns its depth.
func checkNode(t *testing.T, n *node, low, high []byte) int {
	t.Helper()
	if n.children == nil {
		first, _, _ := next(n.items())
		last, _, _ := next(n.items()[offset(n.items(), n.count-1):])
		if offset(n.items(), n.count) != n.size || bytes.Compare(first, low) < 0 || high != nil && bytes.Compare(last, high) >= 0 {
			t.Fatalf("a leaf from %.20q to %.20q between %.20q and %.20q is damaged", first, last, low, high)
		}
		return 1
	}
	bounds, depths := slices.Concat([][]byte{low}, n.appendBounds(nil), [][]byte{high}), map[int]bool{}
	depth := 0
	for i, c := range n.children {
		depth = checkNode(t, c.node, bounds[i], bounds[i+1])
		if depths[depth] = true; c.rankSpan != c.count {
			t.Fatalf("a child of %d items is counted as %d", c.count, c.rankSpan)
		}
	}
	if sum := (&node{children: n.children}).recount(); sum.count != n.count || sum.size != n.size || len(depths) != 1 {
		t.Fatalf("a branch has %d items of %d bytes and says %d of %d; depths %v", sum.count, sum.size, n.count, n.size, depths)
	}
	return depth + 1
}

// A tree answers like a sorted slice, and its earlier copies and the values that it has returned never change.
func TestTreeIsASortedSliceWithCheapCopies(t *testing.T) {
	type version struct {
		tree  Tree
		model []pair
	}
	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	var now version
	var kept []version
	var returned []returnedValue
	for step := range 12_000 {
		key := fmt.Sprintf("%06d", []int{20_000 + r.IntN(80_000), 100_000 + step, 20_000 - step}[(step/50+r.IntN(2))%3])
		at, found := slices.BinarySearchFunc(now.model, key, func(p pair, k string) int { return strings.Compare(p.key, k) })
		if value, rank, ok := now.tree.Find([]byte(key)); rank != at || ok != found || ok && string(value) != now.model[at].value {
			t.Fatalf("Find(%s) = %d, %v; want %d, %v", key, rank, ok, at, found)
		}
		if cuts := r.IntN(100) < 5+50*(step/9000); cuts {
			end := min(at+1+r.IntN([]int{1, 1, 1, 3, 60}[r.IntN(5)]), len(now.model))
			if at < end {
				_, value := now.tree.At(at)
				returned = append(returned, returnedValue{value, string(value)})
			}
			now.tree.Cut(at, end)
			now.model = slices.Delete(now.model, at, end)
		} else {
			p := pair{key, strings.Repeat(string(rune('a'+step%26)), r.IntN([]int{5, 300, 300, 2500}[r.IntN(4)]))}
			if now.tree.Put([]byte(p.key), []byte(p.value)); !found {
				now.model = slices.Insert(now.model, at, p)
			}
			now.model[at] = p
		}
		if step%1000 == 999 {
			kept = append(kept, version{now.tree, slices.Clone(now.model)})
		}
		if step%1000 == 999 || r.IntN(4) == 0 {
			now.tree.Fork()
		}
	}
	for _, r := range returned {
		if string(r.value) != r.was {
			t.Fatalf("a value that was returned has changed from %.20q to %.20q", r.was, r.value)
		}
	}
	depth := 0
	for _, v := range kept {
		if got := items(v.tree, 0, v.tree.Len(), false); !slices.Equal(got, v.model) {
			t.Fatalf("a copy has %d items, want %d, or they differ", len(got), len(v.model))
		}
		if len(v.model) == 0 {
			continue
		}
		depth = max(depth, checkNode(t, v.tree.root, nil, nil))
		lo := r.IntN(len(v.model))
		hi := lo + r.IntN(len(v.model)-lo+1)
		got := items(v.tree, lo, hi, true)
		slices.Reverse(got)
		if key, _ := v.tree.At(lo); string(key) != v.model[lo].key || !slices.Equal(got, v.model[lo:hi]) {
			t.Fatalf("ranks %d to %d differ", lo, hi)
		}
	}
	if depth < 3 {
		t.Fatalf("the tree grew only to depth %d", depth)
	}
}
