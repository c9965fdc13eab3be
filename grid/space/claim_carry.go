package space

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// The rows of a store have no claims and delays. A restore or a promotion leaves them beside the rows, and the loader puts them
// in force again. Their tokens stay valid, because the new history goes on above the old one's numbers and epochs.

// carriedPrefix begins the claims in place of unfinished transactions. As transactions it would be two empty lists, which
// are never written.
const carriedPrefix = "\x00\x00"

// encodeClaims returns the claims and delays whose numbers are above after, up to the first that reaches a size in bytes.
// next is the after for the rest, or 0 if there is none. Only the goroutine that applies may call it.
func (p *Partition) encodeClaims(after Seq, size int) (claims []byte, next Seq) {
	var all []claimEdit
	for number, c := range cutmap.All(&p.claims.byNumber) {
		if value, changed := cutmap.Get(&p.claims.values, number); number > after {
			all = append(all, claimEdit{number: number, claim: c, value: value, changed: changed})
		}
	}
	return encodeClaims(all, size)
}

// carriedClaims returns the argument of [Loader.Resume] for the joined results of Partition.encodeClaims. The store may be
// at a later position of the same history.
func carriedClaims(claims []byte) []byte { return append([]byte(carriedPrefix), claims...) }

// takeClaims keeps the argument of Resume if it has claims, and otherwise returns it.
func (l *Loader) takeClaims(unfinished []byte) (txns []byte) {
	claims, carried := bytes.CutPrefix(unfinished, []byte(carriedPrefix))
	if !carried {
		return unfinished
	}
	l.claims, l.claimed = claims, map[heldEntry]bool{}
	for d := (decoder{b: claims}); len(d.b) > 0 && !d.failed; { // hideClaimed reports damage
		_, c, _ := d.claim()
		l.claimed[heldEntry{c.space, c.order}] = true
	}
	return nil
}

// hideClaimed puts the carried claims in force. One whose entry is gone or has a later version has ended meanwhile.
func (l *Loader) hideClaimed() error {
	p := l.p
	for d, last := (decoder{b: l.claims}), Seq(0); len(d.b) > 0; {
		number, c, value := d.claim()
		if d.failed || number <= last || c.epoch > p.epoch || cutmap.Len(&p.claims.byNumber) >= maxClaims {
			return &CorruptError{What: "loaded state: claim"}
		}
		last = number
		sp := p.space(c.space)
		if sp == nil || number > p.origin.Seq {
			continue
		}
		r, ok := sp.table.ByOrder(c.order)
		if !ok || isHidden(r) || Seq(r.Version()) > number || kindOf(r).IsStructure() {
			continue
		}
		e := entryOf(r)
		e.Key, e.Value, e.Claimed = bytes.Clone(e.Key), bytes.Clone(e.Value), true
		if sp.put(&e, r, true, nil); sp.groups != nil {
			sp.groups.fresh = nil // nothing is new to those who wait
		}
		if p.claims.set(number, c); value != nil {
			cutmap.Set(&p.claims.values, number, bytes.Clone(value))
		}
	}
	return nil
}
