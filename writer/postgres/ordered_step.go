package postgres

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// stepKind says what a step does to its row.
type stepKind uint8

const (
	stepDelete  stepKind = iota
	stepCreate           // the entry is new. A row that exists is overwritten, unless ifAbsent is set or the reader's where leaves it out
	stepUpdate           // sets the columns whose fields have changed. The row must exist
	stepUpsert           // the value before is unknown, so all fields are written
	stepCreated          // any change in a table that the sink has created
	stepRefused          // it cannot be written
)

// step is one effect of a transaction on one row.
type step struct {
	item
	kind   stepKind
	layout *layout // nil if the space is gone
	before []byte  // of a stepUpdate
	reason string  // of a stepRefused
	// ifAbsent says of a stepCreate that the write rests on the absence of the key, so no row is overwritten.
	ifAbsent bool
	// defaulted is the change that has given the entry of a stepCreate its defaults, or nil: see guardDefaults.
	defaulted *space.Change
	// position orders the steps of a transaction, or of all dead letters.
	position uint64
	// history is that of the entry in its transaction, if the table needs it. intermediate marks a step from there that is not the last.
	history      order.History
	intermediate bool
	// neverWritten says of a stepDelete that the insert of its entry was refused, and unmapped that a field has no column.
	neverWritten, unmapped bool
	// onlyAdds says of a stepUpdate that it changes counters, and no other column.
	onlyAdds bool
	// confirms says that jobs wait for the step's transaction, so it must find its row even if it changes no field.
	confirms bool
}

func (s *step) id() entryID { return entryID{place{s.partition, s.change.Space}, string(s.change.Key)} }

// deletes reports whether the step removes a row, which may cascade to others.
func (s *step) deletes() bool {
	return s.kind == stepDelete || s.kind == stepCreated && s.change.Op == space.Removed
}

// stepsOf returns the steps of a transaction in the order of its writes.
func (o *orderedSession) stepsOf(items []item, refusals map[datapump.LetterID]string) []step {
	steps := make([]step, 0, len(items))
	placed := true
	for _, x := range items {
		mark, _ := order.MarkOf(x.change.Extra)
		s := step{item: x, layout: o.known[place{x.partition, x.change.Space}], position: uint64(mark.Place.Write)}
		if !s.classify(refusals) {
			continue
		}
		if s.ifAbsent = s.ifAbsent || s.kind == stepCreate && mark.Place.Absent && s.layout.existing.ofReader; mark.Place.History != "" && s.needsHistory() {
			s.history = mark.Place.History
		}
		if mark.Place.Deleted != 0 && s.replacesRow() {
			steps = append(steps, step{item: x, kind: stepDelete, layout: s.layout, position: uint64(mark.Place.Deleted), history: s.history})
			s.kind = stepCreate
		}
		steps, placed = append(steps, s), placed && mark.Place.Write != 0
	}
	switch {
	case placed:
		slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.position, b.position) })
	case !repeatsRow(steps):
		slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.rank(), b.rank()) })
	}
	return steps
}

// repeatsRow reports whether two steps are of one row. Their order, that of the changelog, must then stay.
func repeatsRow(steps []step) bool {
	if len(steps) < 2 {
		return false
	}
	rows := make(map[entryID]bool, len(steps))
	for i := range steps {
		rows[steps[i].id()] = true
	}
	return len(rows) < len(steps)
}

// rank derives an order from the foreign keys, for a client that has not sent its own: parents are written before their
// children, and deletes come last, children first.
func (s *step) rank() int {
	const lastDelete = 1 << 20
	switch {
	case s.layout == nil:
		return 0
	case s.deletes():
		return lastDelete - s.layout.traits.depth
	}
	return s.layout.traits.depth
}

// classify sets the kind of a step, and reports false if its change leaves the table as it is.
func (s *step) classify(refusals map[datapump.LetterID]string) bool {
	c, l := s.change, s.layout
	switch {
	case c.Op == space.Claimed && c.Cause != space.NoCause: // a filter has withheld its value
		s.kind, s.reason = stepRefused, cmp.Or(refusals[datapump.LetterID{Partition: s.partition, Seq: c.Seq}], "the filter has failed on its value")
	case l == nil:
		s.kind, s.reason = stepRefused, "its space has been dropped, or the sink no longer maps it (drop the letter)"
	case l.existing == nil || ofSpace(s.item):
		s.kind = stepCreated
	case l.ignores(c), c.Op.OfElements():
		return false
	case c.Op == space.Removed:
		s.kind = stepDelete
	case c.Op == space.Written:
		s.kind, s.ifAbsent = stepCreate, l.existing.ofReader && order.IsInsert(c.Extra) || l.existing.mapping.newRows
		s.defaulted = defaultedBy(c)
	case c.Before == nil:
		s.kind = stepUpsert
	default:
		s.kind, s.before = stepUpdate, c.Before
	}
	return true
}

// replacesRow reports whether a write that follows a removal in its transaction deletes the row first.
func (s *step) replacesRow() bool {
	return (s.kind == stepUpdate || s.kind == stepUpsert) && !s.layout.ignores(&space.Change{Op: space.Removed, Cause: space.Deleted})
}

// fold returns the net effect of the steps of one entry and the next one. With ofReader, a row that the grid has not
// written is not its to delete.
func fold(steps []step, next step, ofReader bool) []step {
	if len(steps) == 0 {
		return append(steps, next)
	}
	last := &steps[len(steps)-1]
	switch next.confirms = next.confirms || last.confirms; {
	case next.kind == stepCreated && (next.change.Kind.IsStructure() || last.change.Kind.IsStructure()):
		return append(steps, next) // each change of a structure builds on the one before
	case next.deletes() && steps[0].kind == stepDelete:
		return steps[:1]
	case next.deletes() && steps[0].kind == stepCreate && ofReader:
		return nil
	case next.deletes():
		next.neverWritten = steps[0].kind == stepCreate
		return append(steps[:0], next)
	case last.kind == stepDelete:
		return append(steps, next)
	}
	switch next.position = last.position; {
	case next.kind == stepRefused, next.kind == stepCreated:
	case next.kind == stepUpdate && last.kind == stepUpdate:
		next.before = last.before
	case last.kind == stepCreate:
		next.kind, next.ifAbsent, next.defaulted = stepCreate, last.ifAbsent, last.defaulted
	default:
		next.kind, next.ifAbsent = stepUpsert, false
	}
	*last = next
	return steps
}

// wholeRows returns steps whose updates write all fields, and insert a row that is missing.
func wholeRows(steps []step) []step {
	steps = slices.Clone(steps)
	for i := range steps {
		if steps[i].kind == stepUpdate {
			steps[i].kind = stepUpsert
		}
	}
	return steps
}

// forced returns the steps for an operator's replay. Inserts overwrite a row, and rows that a cascade may reach are written
// again at the end.
func forced(steps []step) []step {
	steps = wholeRows(steps)
	for i := range steps {
		steps[i].ifAbsent, steps[i].defaulted = false, nil
	}
	for _, s := range exposedRows(steps) {
		steps = append(steps, step{item: s.item, kind: stepUpsert, layout: s.layout})
	}
	return steps
}
