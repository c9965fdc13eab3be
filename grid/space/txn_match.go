package space

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// A prepared transaction may be committed, and visible in other partitions. This file finds those whose outcome
// a read or a search depends on.

// PreparedWriters returns the prepared transactions that write a key. If key is nil, it returns those that write
// an entry which matches f before or afterwards, in any space if id is 0. Only the goroutine that applies may call it.
func (p *Partition) PreparedWriters(id ID, key []byte, f *Filter) (writers []TxnID) {
	if key != nil && !p.AboutToChange(id, key) {
		return nil
	}
	affects := func(k preparedKey) bool {
		return k.write && (k.space == id || id == 0) && (bytes.Equal(k.key, key) || key == nil && k.matchesEither(p.space(k.space), &f.f))
	}
	for txn, t := range cutmap.All(&p.txns.prepared) {
		if slices.ContainsFunc(t.keys, affects) {
			writers = append(writers, txn)
		}
	}
	return writers
}

// IsPrepared reports whether a transaction is prepared here, and not finished. Only the goroutine that applies may
// call it.
func (p *Partition) IsPrepared(id TxnID) bool { return p.txns.has(id) }

// anyLocked reports whether a prepared transaction has locked a key of the space for which is holds.
func (p *Partition) anyLocked(sp *entries, is func(*preparedKey) bool) bool {
	if len(p.txns.locks) == 0 {
		return false
	}
	for _, t := range cutmap.All(&p.txns.prepared) {
		for i := range t.keys {
			if k := &t.keys[i]; k.space == sp.def.ID && is(k) {
				return true
			}
		}
	}
	return false
}

// matchesNow reports whether the key has a visible entry that matches, with an order number below end.
func (k *preparedKey) matchesNow(sp *entries, f *filter, end uint64) bool {
	r, ok := sp.table.Get(k.key)
	return ok && !isHidden(r) && r.Order() < end && f.matches(kindOf(r), r.Value())
}

// matchesEither reports whether the key's entry matches now, or after a commit.
func (k *preparedKey) matchesEither(sp *entries, f *filter) bool {
	return k.write && k.exists && f.matches(k.kind, k.value) || k.matchesNow(sp, f, sp.nextOrder)
}
