package postgres

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
)

// errWouldCascade leaves a delete of a resync for a later pass. A resync has no order, so the rows that refer to the deleted one
// may have other parents in partitions that are yet to be written.
var errWouldCascade = &fault{"", "the delete would cascade to rows that are being resynced"}

// resyncNaming calls write, which resyncs items of a reader's table, and names the keys whose rows may then be unlike their
// entries: those that a cascade has reached, and those whose triggers may have run.
func (o *orderedSession) resyncNaming(l *layout, items []item, x *pass, write func() error) error {
	var deletes []step
	var triggered []*step
	for _, it := range items {
		switch s := (step{item: it, layout: l, kind: stepUpsert}); {
		case it.change.Op == space.Removed:
			s.kind = stepDelete
			deletes = append(deletes, s)
		case l.traits.triggers && o.readerRuns(&s):
			triggered = append(triggered, &s)
		}
	}
	reached, err := o.reachableRows([][]step{deletes})
	switch {
	case err != nil:
		return err
	case len(reached) > 0 && x.patient:
		return errWouldCascade
	}
	if err := write(); err != nil {
		return err
	}
	if len(reached) > 0 {
		if err := o.nameReached(reached); err != nil {
			return err
		}
	}
	found, err := o.probe(triggered, false)
	if err != nil {
		return err
	}
	// An entry whose insert was skipped is the only copy, and naming it would remove it.
	return o.nameKeys(reader.NamedCascade, slices.DeleteFunc(triggered, func(s *step) bool { return !found[s.row()].exists }))
}
