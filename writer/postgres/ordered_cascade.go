package postgres

import (
	"slices"
)

// errCascaded refuses a transaction whose delete undoes one of its own writes.
var errCascaded = &fault{"", "a delete of the transaction cascades to this row, whose entry stays " +
	"(delete the entry, or replay the letter to accept the cascade and write the entry again)"}

// exposedRows returns the writes of a transaction that one of its deletes may undo by mistake.
//
// Without a history, the sink has each row's net effect, at the place of its first write. If a row is moved away from its parent, the parent
// is replaced, and the row is moved back, then the delete cascades here, and would not in SQL. So these are the last writes
// of referring rows that come before a delete whose table is written again. So are updates after such a delete, if it may
// have set a reference to NULL: one that sets it again does not change the entry.
func exposedRows(steps []step) (exposed []*step) {
	if len(steps) < 3 || !hasDelete(steps) {
		return nil
	}
	written, later, replaced := map[*layout]bool{}, map[entryID]bool{}, false
	var updates []*step // after the step at hand
	for i := len(steps) - 1; i >= 0; i-- {
		s := &steps[i]
		switch {
		case s.kind == stepRefused:
		case s.deletes() && written[s.layout]:
			replaced, exposed, updates = true, append(exposed, updates...), nil
		case s.deletes():
		default:
			written[s.layout] = true
			switch t := &s.layout.traits; {
			case s.kind == stepCreated || later[s.id()]:
			case replaced && t.acted():
				exposed = append(exposed, s)
			case s.kind == stepUpdate && len(t.nulled) > 0:
				updates = append(updates, s)
			}
		}
		later[s.id()] = true
	}
	slices.Reverse(exposed)
	return exposed
}

// checkExposed refuses a transaction if one of its exposedRows is gone, or has lost a reference that its entry has.
func (o *orderedSession) checkExposed(steps []step, exposed []*step) error {
	found, err := o.probe(exposed, false)
	if err != nil {
		return err
	}
	for _, s := range exposed {
		lost := !found[s.row()].exists
		if lost && s.layout.traits.policies {
			if err := o.checkHidden(s, steps); err != nil {
				return err
			}
			continue
		}
		if !lost && len(s.layout.traits.nulled) > 0 {
			lost, err = o.referencesDiffer(s)
			if err != nil {
				return err
			}
		}
		if lost {
			return &stepError{s, 1, errCascaded}
		}
	}
	return nil
}

// referencesDiffer reports whether the row of a step differs from its entry in a column that a delete sets.
func (o *orderedSession) referencesDiffer(s *step) (bool, error) {
	whole := &step{item: s.item, kind: stepUpsert, layout: s.layout}
	return o.differs(whole, func(c *layoutColumn) bool { return slices.Contains(s.layout.traits.nulled, c.name) })
}

// countCascades calls write, and adds to o.cascaded how many more rows it has deleted from each existing table than txns
// have deletes for. The server's statistics count them, however the cascade is declared, and need no privilege.
func (o *orderedSession) countCascades(txns [][]step, write func() error) error {
	if !slices.ContainsFunc(txns, hasDelete) {
		return write()
	}
	tables := slices.DeleteFunc(o.layouts(), func(l *layout) bool { return l.existing == nil || !l.traits.cascades })
	if len(tables) == 0 {
		return write()
	}
	before, err := o.deletedRows(tables)
	if err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	after, err := o.deletedRows(tables)
	if err != nil {
		return err
	}
	for _, l := range tables {
		o.cascaded[l] += after[l] - before[l]
	}
	for _, steps := range txns {
		for i := range steps {
			if s := &steps[i]; s.kind == stepDelete && s.layout.traits.cascades {
				o.cascaded[s.layout]--
			}
		}
	}
	return nil
}

// deletedRows returns the session's counters of the rows that it has deleted from tables.
func (o *orderedSession) deletedRows(tables []*layout) (map[*layout]int64, error) {
	var oids []uint32
	for _, l := range tables {
		oids = append(oids, l.traits.family...)
	}
	var counts []int64
	if err := o.tx.QueryRow(o.ctx, "SELECT ARRAY(SELECT pg_stat_get_xact_tuples_deleted(oid) FROM unnest($1::oid[]) oid)", oids).Scan(&counts); err != nil {
		return nil, err
	}
	deleted := make(map[*layout]int64, len(tables))
	for _, l := range tables {
		for range l.traits.family {
			deleted[l], counts = deleted[l]+counts[0], counts[1:]
		}
	}
	return deleted, nil
}
