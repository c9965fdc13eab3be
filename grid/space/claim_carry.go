package space

import (
	"bytes"
	"slices"
)

// No change tells when a claim or a delay ends, so a store has neither. A planned switch of sites carries them over beside the
// entries, and the loader puts them in force again. Their tokens stay valid, because the new history goes on above the old
// one's numbers and epochs.

// carriedPrefix begins the claims in place of unfinished transactions. As transactions it would be two empty lists, which
// are never written.
const carriedPrefix = "\x00\x00"

// EncodeClaims returns the claims and delays whose numbers are above after, up to the first that reaches a size in bytes.
// next is the after for the rest, or 0 if there is none. Only the goroutine that applies may call it.
//
// Deprecated: It is internal to the grid.
func (p *Partition) EncodeClaims(after Seq, size int) (claims []byte, next Seq) {
	var numbers []Seq
	for number := range p.claims.byNumber.all() {
		if number > after {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	for i, number := range numbers {
		c, _ := p.claims.byNumber.get(number)
		value, changed := p.claims.values.get(number)
		if claims = c.append(claims, number, value, changed); len(claims) >= size && i+1 < len(numbers) {
			return claims, number
		}
	}
	return claims, 0
}

// CarriedClaims returns the argument of [Loader.Resume] for the joined results of [Partition.EncodeClaims]. The store may be
// at a later position of the same history.
//
// Deprecated: It is internal to the grid.
func CarriedClaims(claims []byte) []byte { return append([]byte(carriedPrefix), claims...) }

// takeClaims keeps the argument of Resume if it has claims, and otherwise returns it.
func (l *Loader) takeClaims(unfinished []byte) (txns []byte) {
	claims, carried := bytes.CutPrefix(unfinished, []byte(carriedPrefix))
	if !carried {
		return unfinished
	}
	l.claims = claims
	return nil
}

// hideClaimed puts the carried claims in force. One whose entry is gone or has a later version has ended meanwhile.
func (l *Loader) hideClaimed() error {
	p := l.p
	for d, last := (decoder{b: l.claims}), Seq(0); len(d.b) > 0; {
		number, c, value := d.claim()
		if d.failed || number <= last || c.epoch > p.epoch || p.claims.byNumber.len() >= maxClaims {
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
			p.claims.values.set(number, bytes.Clone(value))
		}
	}
	return nil
}
