package space

import "github.com/spacegrid/spacegrid/grid/space/internal/cutmap"

// prepareRow prepares an operation of a reader. From levelCounters on it also changes or removes an entry that is delayed, so
// that no consumer gets an outdated one. The delay goes on.
//
// It fails with CodeClaimed if it would leave such an entry as it is, which is how a reader asks for one. So it does if a
// consumer holds the entry, or has given it back with mutations, which rest on the value that it has.
func (p *Partition) prepareRow(sp *entries, o *Op, i int) Code {
	code := p.prepareVisibleRow(sp, o, i)
	if code != CodeClaimed || p.Level() < levelCounters || o.Code != OpPutRow && o.Code != OpDeleteRow {
		return code
	}
	e, n, code := p.reach(sp, o.Key)
	if code != OK {
		return code
	}
	number := p.claims.delayed.find(sp.def.ID, e.entry.Order)
	if _, mutated := cutmap.Get(&p.claims.values, number); number == 0 || mutated || e.dirty || e.edit != 0 {
		return CodeClaimed
	}
	e.hidden = false
	code = p.prepareVisibleRow(sp, o, i)
	if e = &p.prep.effects[n]; code != OK || !e.dirty {
		e.hidden = true
		return CodeClaimed
	}
	if e.ends = number; e.exists {
		c, _ := cutmap.Get(&p.claims.byNumber, number)
		e.entry.Attempts, e.released = p.afterDelay(e.entry, number).Attempts, true
		p.delay(e, c.until) // it takes the place of the claim that ends
	}
	return OK
}
