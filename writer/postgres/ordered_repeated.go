package postgres

import (
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A write of the value that an entry has needs no statement. But an earlier delete may have cascaded to the row, as when a
// client replaces a parent and then writes its children again. The entry would follow that cascade, and the write be lost.

// errReferenceCleared refuses a repeated write whose row has lost a reference.
var errReferenceCleared = &fault{"", "the row has lost a reference that this write repeats: a cascade or another client has cleared it " +
	"(replay the letter to set it again, or drop the letter)"}

// noteRepeated records an update that sets no column, if jobs wait for it or cascades reach its table. In the latter case,
// one with a lease is taken for a renewal. An update that sets columns replaces the record of its row, since it may change the references.
func (p *plan) noteRepeated(s *step, sets bool) {
	l := s.layout
	if s.confirms && !sets || sets && p.repeated[s.row()] != nil {
		p.repeated[s.row()] = s
		return
	}
	if !l.existing.ofReader || !l.traits.acted() || l.traits.policies || s.kind != stepUpdate {
		return
	}
	if sets && len(l.traits.nulled) > 0 && p.o.readerRuns(s) {
		p.beside.note(s)
	}
	if !sets && s.change.Op == space.Updated && s.change.Deadline == 0 && !s.unmapped {
		p.repeated[s.row()] = s
	}
}

// checkRepeatedBeforeDelete checks the repeated writes so far, whose rows a later delete may rightly change.
func (p *plan) checkRepeatedBeforeDelete(deleted rowID) {
	repeated, beside := p.repeated, p.beside

	// A transaction that deletes the row itself has no reference to lose. A refusal would cost it its intermediate writes.
	for _, noted := range []map[rowID]*step{repeated, beside.steps} {
		if s := noted[deleted]; s != nil && s.intermediate {
			delete(noted, deleted)
		}
	}
	if p.beside = (besideWrites{afterDelete: true}); len(repeated)+len(beside.steps) > 0 {
		p.repeated = map[rowID]*step{}
		p.barrier(statement{call: func() error { return p.o.checkRepeated(repeated, beside) }})
	}
}

// checkRepeated refuses a write whose row is gone, or has lost a reference that its entry has.
func (o *orderedSession) checkRepeated(repeated map[rowID]*step, beside besideWrites) error {
	if err := o.checkBeside(beside); err != nil {
		return err
	}
	steps := slices.Collect(maps.Values(repeated))
	found, err := o.probeWhere(steps, false, (*layout).keepsReferences)
	if err != nil {
		return err
	}
	for _, s := range steps {
		is := found[s.row()]
		if !is.exists {
			return &stepError{s, 1, errNoRow}
		}
		if !is.outside || !s.mayRefer() {
			continue
		}
		lost, err := o.referencesDiffer(s)
		if err != nil {
			return err
		}
		if lost {
			return &stepError{s, 1, errReferenceCleared}
		}
	}
	return nil
}
