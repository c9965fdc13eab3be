package space

import "github.com/spacegrid/spacegrid/grid/space/internal/cutmap"

// maxClaimsExamined bounds the claims of other spaces that nextDeadlineIn passes over.
const maxClaimsExamined = 16

// nextDeadlineIn returns a time before which no lease or claim ends in the selected spaces, or Never if they have none. It may be
// earlier than the first that does. Only the goroutine that applies may call it.
func (p *Partition) nextDeadlineIn(selected func(ID) bool) Time {
	next := Never
	lower := func(d uint64) {
		if next == Never || Time(d) < next {
			next = Time(d)
		}
	}
	for _, sp := range p.active.expiring {
		if d, _, ok := sp.leases.Min(); ok && selected(sp.def.ID) {
			lower(d)
		}
	}
	examined := 0
	p.claims.deadlines.AscendFrom(0, 0, func(until, number uint64) bool {
		c, _ := cutmap.Get(&p.claims.byNumber, Seq(number))
		if examined++; examined < maxClaimsExamined && !selected(c.space) {
			return true
		}
		lower(until)
		return false
	})
	return next
}
