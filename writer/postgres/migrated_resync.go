package postgres

import (
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// writeResynced is write for the entries of one space in a resync. Like a batch, it follows the record of a migration, because
// entries that have not been read again would put the old values back into a rewritten column. after is the old watermark.
func (s *session) writeResynced(items []item, known places, after space.Seq, x *pass) error {
	l := known[place{items[0].partition, items[0].change.Space}]
	if l.existing == nil || !l.existing.ofReader {
		return s.write(items, known)
	}
	o := &orderedSession{session: s, known: known, cascaded: map[*layout]int64{}}
	err := o.resyncNaming(l, items, x, func() error {
		if columns := o.migrationOf(&step{item: items[0], layout: l}).columns; len(columns) > 0 {
			return o.writeMigrating(l, items, columns, after)
		}
		return s.write(items, known)
	})
	if err != nil {
		return err
	}
	return o.checkMigrations()
}

// writeMigrating leaves the held columns of existing rows as they are. It refuses an entry whose value of one may be a write
// that the row lacks.
func (o *orderedSession) writeMigrating(l *layout, items []item, columns []columnrule.Column, after space.Seq) error {
	steps, all := make([]step, 0, len(items)), make([]*step, 0, len(items))
	for _, x := range items {
		change := *x.change
		s := step{item: item{x.partition, &change}, kind: stepUpsert, layout: l}
		if change.Before = nil; change.Op == space.Removed {
			s.kind = stepDelete
		}
		steps = append(steps, s)
		all = append(all, &steps[len(steps)-1])
	}
	found, err := o.probe(all, false)
	if err != nil {
		return err
	}
	held := map[string]bool{} // the resync replaces these letters
	err = o.eachLetter(items[0].partition, func(letter *datapump.DeadLetter) {
		if letter.Space == items[0].change.Space {
			held[string(letter.Key)] = true
		}
	})
	if err != nil {
		return err
	}
	for _, s := range all {
		if s.kind == stepDelete || !found[s.row()].exists {
			continue
		}
		if s.change.Seq > after || held[string(s.change.Key)] {
			if differs, err := o.differsInHeld(s, columns); err != nil {
				return err
			} else if differs {
				continue
			}
		}
		s.change.Before = s.change.Value
		for _, c := range columns {
			if c.Rules&columnrule.Forwarded != 0 {
				s.change.Before, _ = msgp.UnsetField(nil, s.change.Before, c.Field) // nil counts as a change of all fields
			}
		}
	}
	if err := o.run(steps); err != nil {
		return err
	}
	return o.settleConstraints()
}

// differsInHeld reports whether an entry has another value than its row in a held column.
func (o *orderedSession) differsInHeld(s *step, columns []columnrule.Column) (bool, error) {
	row, why := s.layout.encode(s, false)
	if why != nil {
		return true, nil //nolint:nilerr // the write reports it
	}
	return o.rowDiffers(row, func(x *layoutColumn) bool {
		_, given := msgp.Field(s.change.Value, x.field())
		return given && slices.ContainsFunc(columns, func(c columnrule.Column) bool { return c.Field == x.field() && c.Rules&columnrule.Held != 0 })
	})
}
