package pairtree

// maxHeight bounds the branches above a leaf. Each has at least minFill children,
// so node numbers end first.
const maxHeight = 12

// set is the B+tree of [Pairs] and [Triples]. Its operations are functions, because Go compiles the methods of a
// generic type again in every package that can reach the type, even through a private field.
type set[K Key] struct {
	leaves   pool[leaf[K]]
	branches pool[branch[K]]
	root     uint32 // a leaf if height is 0, else a branch; nothing while empty
	height   int
	len      int
}

// path is the way from the root to a leaf: the branches, and in each the place of
// the child that was taken.
type path struct {
	ids [maxHeight]uint32
	at  [maxHeight]int
}

// size returns the memory that the tree takes.
func size[K Key](t *set[K]) int { return allocated(&t.leaves) + allocated(&t.branches) }

// has reports whether a key is in the set.
func has[K Key](t *set[K], k K) bool {
	if t.len == 0 {
		return false
	}
	l := node(&t.leaves, descend(t, &k, nil))
	i := searchLeaf(l, &k)
	return i < int(l.n) && l.keys[i] == k
}

// first returns the lowest key at or above from, and false if there is none.
func first[K Key](t *set[K], from K) (k K, ok bool) {
	ascendFrom(t, from, func(found K) bool {
		k, ok = found, true
		return false
	})
	return k, ok
}

// count returns the number of keys from low to high, both included, or limit if
// there are at least so many. It looks at whole leaves, not at every key.
func count[K Key](t *set[K], low, high K, limit int) int {
	if t.len == 0 || less(&high, &low) {
		return 0
	}
	n := 0
	id := descend(t, &low, nil)
	for i := searchLeaf(node(&t.leaves, id), &low); id != none && n < limit; i = 0 {
		l := node(&t.leaves, id)
		if last := int(l.n) - 1; last >= 0 && less(&high, &l.keys[last]) {
			for ; i < last && !less(&high, &l.keys[i]); i++ {
				n++
			}
			break
		}
		n += int(l.n) - i
		id = l.next
	}
	return min(n, limit)
}

// ascendFrom calls fn with the keys at or above from, in order, until fn returns
// false.
func ascendFrom[K Key](t *set[K], from K, fn func(K) bool) {
	if t.len == 0 {
		return
	}
	id := descend(t, &from, nil)
	for i := searchLeaf(node(&t.leaves, id), &from); id != none; i = 0 {
		l := node(&t.leaves, id)
		for ; i < int(l.n); i++ {
			if !fn(l.keys[i]) {
				return
			}
		}
		id = l.next
	}
}

// descendFrom calls fn with the keys at or below from, highest first, until fn
// returns false.
func descendFrom[K Key](t *set[K], from K, fn func(K) bool) {
	if t.len == 0 {
		return
	}
	var way path
	l := node(&t.leaves, descend(t, &from, &way))
	i := searchLeaf(l, &from)
	if i < int(l.n) && l.keys[i] == from {
		i++
	}
	for {
		for i--; i >= 0; i-- {
			if !fn(l.keys[i]) {
				return
			}
		}
		if !stepBack(t, &way) {
			return
		}
		l = node(&t.leaves, leafOf(t, &way))
		i = int(l.n)
	}
}

// stepBack moves a way to the leaf before the one that it leads to, and reports
// false if there is none.
func stepBack[K Key](t *set[K], way *path) bool {
	level := t.height - 1
	for ; level >= 0 && way.at[level] == 0; level-- {
	}
	if level < 0 {
		return false
	}
	way.at[level]--
	for level++; level < t.height; level++ {
		above := node(&t.branches, way.ids[level-1])
		way.ids[level] = above.kids[way.at[level-1]]
		way.at[level] = int(node(&t.branches, way.ids[level]).n) - 1
	}
	return true
}

// leafOf returns the leaf that a way leads to, which has at least one step.
func leafOf[K Key](t *set[K], way *path) uint32 {
	last := t.height - 1
	return node(&t.branches, way.ids[last]).kids[way.at[last]]
}

// insert adds a key and reports whether it was not there yet.
func insert[K Key](t *set[K], k K) bool {
	if t.leaves.made == 0 {
		t.root = allocate(&t.leaves)
		node(&t.leaves, t.root).next = none
	}
	var way path
	id := descend(t, &k, &way)
	l := node(&t.leaves, id)
	i := searchLeaf(l, &k)
	if i < int(l.n) && l.keys[i] == k {
		return false
	}
	t.len++
	if l.n < fanout {
		insertKey(l, i, k)
		return true
	}
	right, key := splitLeaf(t, id, i, k)
	link(t, &way, key, right)
	return true
}

// remove removes a key and reports whether it was there.
func remove[K Key](t *set[K], k K) bool {
	if t.len == 0 {
		return false
	}
	var way path
	l := node(&t.leaves, descend(t, &k, &way))
	i := searchLeaf(l, &k)
	if i == int(l.n) || l.keys[i] != k {
		return false
	}
	t.len--
	copy(l.keys[i:], l.keys[i+1:l.n])
	if l.n--; l.n < minFill {
		refill(t, &way)
	}
	return true
}

// descend returns the leaf where a key belongs, and notes the way if asked to.
func descend[K Key](t *set[K], p *K, way *path) uint32 {
	id := t.root
	for level := range t.height {
		b := node(&t.branches, id)
		i := searchBranch(b, p)
		if way != nil {
			way.ids[level], way.at[level] = id, i
		}
		id = b.kids[i]
	}
	return id
}

// searchLeaf returns the place of the first key not below p.
func searchLeaf[K Key](l *leaf[K], p *K) int {
	lo, hi := 0, int(l.n)
	for lo < hi {
		if mid := (lo + hi) / 2; less(&l.keys[mid], p) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// searchBranch returns the place of the child that p belongs below.
func searchBranch[K Key](b *branch[K], p *K) int {
	lo, hi := 1, int(b.n)
	for lo < hi {
		if mid := (lo + hi) / 2; less(p, &b.keys[mid]) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return lo - 1
}

func insertKey[K Key](l *leaf[K], i int, p K) {
	copy(l.keys[i+1:l.n+1], l.keys[i:l.n])
	l.keys[i] = p
	l.n++
}

func insertChild[K Key](b *branch[K], i int, key K, kid uint32) {
	copy(b.keys[i+1:b.n+1], b.keys[i:b.n])
	copy(b.kids[i+1:b.n+1], b.kids[i:b.n])
	b.keys[i], b.kids[i] = key, kid
	b.n++
}

func removeChild[K Key](b *branch[K], i int) {
	copy(b.keys[i:], b.keys[i+1:b.n])
	copy(b.kids[i:], b.kids[i+1:b.n])
	b.n--
}

// splitLeaf inserts a key at place i of a full leaf and returns the new leaf to
// its right and the key that divides the two.
//
// Where keys come in rising order, at the end of the tree or behind those of the
// same first number, the left leaf stays full instead of half empty for good.
func splitLeaf[K Key](t *set[K], id uint32, i int, p K) (right uint32, key K) {
	right = allocate(&t.leaves)
	l, r := node(&t.leaves, id), node(&t.leaves, right)
	at := fanout / 2
	if i == fanout && (l.next == none || l.keys[fanout-1][0] == p[0]) {
		at = fanout
	}
	r.n = uint32(copy(r.keys[:], l.keys[at:]))
	l.n = uint32(at)
	r.next, l.next = l.next, right
	if i > at || at == fanout {
		insertKey(r, i-at, p)
	} else {
		insertKey(l, i, p)
	}
	return right, r.keys[0]
}

// link enters a new node to the right of the one that the way led to, level by
// level as long as branches are full.
func link[K Key](t *set[K], way *path, key K, kid uint32) {
	for level := t.height - 1; level >= 0; level-- {
		i := way.at[level] + 1
		b := node(&t.branches, way.ids[level])
		if b.n < fanout {
			insertChild(b, i, key, kid)
			return
		}
		right := allocate(&t.branches)
		b, r := node(&t.branches, way.ids[level]), node(&t.branches, right)
		at := fanout / 2
		if i == fanout {
			at = fanout - 1
		}
		copy(r.keys[:], b.keys[at:])
		r.n = uint32(copy(r.kids[:], b.kids[at:]))
		b.n = uint32(at)
		up := r.keys[0]
		if i > at {
			insertChild(r, i-at, key, kid)
		} else {
			insertChild(b, i, key, kid)
		}
		key, kid = up, right
	}
	if t.height == maxHeight {
		panic("pairtree: the tree cannot grow further")
	}
	id := allocate(&t.branches)
	root := node(&t.branches, id)
	root.n = 2
	root.kids[0], root.kids[1], root.keys[1] = t.root, kid, key
	t.root = id
	t.height++
}

// refill repairs the leaf that the way led to, which has become too small, and
// then the branches above that became so by it.
func refill[K Key](t *set[K], way *path) {
	for level := t.height - 1; level >= 0; level-- {
		b := node(&t.branches, way.ids[level])
		// Join or level the node with its right neighbour, or the last with its left.
		i := min(way.at[level], int(b.n)-2)
		var joined bool
		if level == t.height-1 {
			joined = levelLeaves(t, b, i)
		} else {
			joined = levelBranches(t, b, i)
		}
		if !joined {
			return
		}
		if b.n >= minFill {
			return
		}
	}
	// A root with one child is not needed.
	for t.height > 0 {
		b := node(&t.branches, t.root)
		if b.n > 1 {
			return
		}
		kid := b.kids[0]
		release(&t.branches, t.root)
		t.root = kid
		t.height--
	}
	// An empty tree gives its memory back, unless it is about to need it again.
	if t.len == 0 && t.leaves.made > chunkNodes {
		*t = set[K]{}
	}
}

// levelLeaves joins children i and i+1 of a branch into one if they fit, and says
// so; else both get half.
func levelLeaves[K Key](t *set[K], b *branch[K], i int) bool {
	l, r := node(&t.leaves, b.kids[i]), node(&t.leaves, b.kids[i+1])
	all := [2 * fanout]K{}
	n := copy(all[:], l.keys[:l.n])
	n += copy(all[n:], r.keys[:r.n])
	if n <= fanout {
		l.n = uint32(copy(l.keys[:], all[:n]))
		l.next = r.next
		release(&t.leaves, b.kids[i+1])
		removeChild(b, i+1)
		return true
	}
	l.n = uint32(copy(l.keys[:], all[:n/2]))
	r.n = uint32(copy(r.keys[:], all[n/2:n]))
	b.keys[i+1] = r.keys[0]
	return false
}

// levelBranches is levelLeaves for children that are branches.
func levelBranches[K Key](t *set[K], b *branch[K], i int) bool {
	l, r := node(&t.branches, b.kids[i]), node(&t.branches, b.kids[i+1])
	keys, kids := [2 * fanout]K{}, [2 * fanout]uint32{}
	copy(keys[:], l.keys[:l.n])
	copy(keys[l.n:], r.keys[:r.n])
	n := copy(kids[:], l.kids[:l.n])
	n += copy(kids[n:], r.kids[:r.n])
	if n <= fanout {
		copy(l.keys[:], keys[:n])
		l.n = uint32(copy(l.kids[:], kids[:n]))
		release(&t.branches, b.kids[i+1])
		removeChild(b, i+1)
		return true
	}
	copy(l.keys[:], keys[:n/2])
	l.n = uint32(copy(l.kids[:], kids[:n/2]))
	copy(r.keys[:], keys[n/2:n])
	r.n = uint32(copy(r.kids[:], kids[n/2:n]))
	b.keys[i+1] = r.keys[0]
	return false
}
