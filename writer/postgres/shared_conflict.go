package postgres

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Conflicts in shared tables are found by optimistic concurrency control on values: a change has the value that it
// replaces, and that is compared with the row, which the batch has locked. This file is pure.

// sharedRow is what a batch knows of one row at some point between its transactions.
type sharedRow struct {
	// values has the encoded value of each column of the layout, and is nil if there is no row. It is never modified.
	values [][]byte
	// computed has, as fields, the values that the sink's own statements have left in columns where the entry had others.
	computed []byte
	// rejected is the last change of the entry that rests on a rejected transaction, or 0. queue names the space whose
	// function has got that transaction.
	rejected space.Seq
	queue    string
	// doomed says that the first of those was rejected in this batch, so the entry cannot have got its row back yet.
	doomed bool
	// lacksRow says that the entry stands for no row of the table: its insert was rejected, or SQL has deleted the row.
	// Without a rejected change, it says that a cascade of the sink has deleted the row.
	lacksRow bool
	// offered are the values that those changes have given to the entry, and to which foreign keys can refer.
	offered []valueDigest
	// accepted is the last step of this batch that is written.
	accepted *step
}

// sharedRows has the rows of shared tables that a batch writes, and those of other tables whose entries have a rejected write.
type sharedRows map[rowID]sharedRow

// judge decides which transactions are rejected, and returns the rows as they are afterwards. migrating returns the
// columns of a step's table that a migration concerns.
func (known sharedRows) judge(txns []*transaction, migrating func(*step) []columnrule.Column) sharedRows {
	rows, next := make(sharedRows, len(known)), sharedRows{}
	maps.Copy(rows, known)
	values := known.rejectedValues()
	for _, t := range txns {
		clear(next)
		t.steps, t.queue, t.conflict = t.steps[:0], "", nil
		for i := range t.all {
			s := &t.all[i]
			r, tracked := next[s.row()]
			if !tracked {
				r, tracked = rows[s.row()]
			}
			if !tracked || s.kind != stepDelete || r.values != nil { // otherwise it could delete a row that SQL is inserting
				t.steps = append(t.steps, *s)
			}
			if t.queue = cmp.Or(t.queue, s.sharedSpace()); !tracked {
				continue
			}
			after := r.after(s, migrating(s))
			if next[s.row()] = after; t.conflict == nil {
				t.conflict = r.conflict(s, &after, migrating(s))
			}
		}
		values.judge(t)
		rows.conclude(t, next)
		values.conclude(t)
	}
	return rows
}

// conclude takes in the verdict on a transaction. next has its rows in case that it is written.
func (known sharedRows) conclude(t *transaction, next sharedRows) {
	for i := range t.all {
		t.queue = cmp.Or(t.queue, known[t.all[i].row()].queue)
	}
	if t.conflict = cmp.Or(t.refused, t.conflict); t.conflict == nil {
		maps.Copy(known, next)
		return
	}
	for i := range t.all {
		if s := &t.all[i]; s.ofExistingTable() {
			r := known[s.row()]
			known[s.row()] = r.afterRejected(s, t.queue)
		}
	}
}

// afterRejected returns the row that a step of a rejected transaction leaves. Later writes of the entry rest on that
// step, unless it has only added to counters: they add their own differences, whatever it has added.
func (r *sharedRow) afterRejected(s *step, queue string) sharedRow {
	follows := r.follows(s)
	if (s.onlyAdds || s.addsNothing()) && r.values != nil && !follows {
		return *r
	}
	var offered []valueDigest
	if follows {
		offered = slices.Clip(r.offered)
	}
	return sharedRow{
		values: r.values, rejected: s.change.Seq, queue: queue, doomed: r.doomed || !follows, offered: s.appendOffers(offered),
		lacksRow: follows && r.lacksRow || s.kind == stepCreate || s.onlyAdds && r.values == nil,
	}
}

func (s *step) ofExistingTable() bool { return s.layout != nil && s.layout.existing != nil }

// sharedSpace returns the name of the step's space if its table is shared, and otherwise "".
func (s *step) sharedSpace() string {
	if s.ofExistingTable() && s.layout.existing.mapping.shared {
		return s.layout.existing.mapping.Space
	}
	return ""
}

// keepsValue reports whether a step leaves all fields as they are, as the renewal of a lease does.
func (s *step) keepsValue() bool {
	return s.kind == stepUpdate && !s.confirms && bytes.Equal(s.before, s.change.Value)
}

// follows reports whether a step was made on an entry that had a rejected write.
func (r *sharedRow) follows(s *step) bool {
	return r.doomed || r.rejected != 0 && s.change.Previous == r.rejected
}

// conflict returns why a step must not be written, or nil. after is the row that it would leave.
func (r *sharedRow) conflict(s *step, after *sharedRow, migrating []columnrule.Column) error {
	var problem string
	switch {
	case s.kind == stepRefused, s.keepsValue():
	case r.follows(s) && (!s.onlyAdds || r.lacksRow):
		problem = "an earlier transaction that wrote it was rejected"
	case s.kind == stepCreate && r.values != nil:
		problem = "the entry was new, but the table has a row with its key"
	case s.kind == stepCreate, r.values == nil && s.kind == stepDelete && r.lacksRow && r.rejected == 0:
	case r.values == nil:
		problem = "it has been deleted from the table"
	case !s.onlyAdds:
		problem = r.changedColumn(s, migrating)
	}
	if problem = cmp.Or(problem, r.brokenBound(s, after)); problem == "" {
		return nil
	}
	return &fault{"", fmt.Sprintf("row %.64q of table %s: %s", s.change.Key, s.layout.table, problem)}
}

// changedColumn describes the first column that keeps an update or a delete from being written, or returns "".
func (r *sharedRow) changedColumn(s *step, migrating []columnrule.Column) string {
	for i := range s.layout.columns {
		c := &s.layout.columns[i]
		if c.source != fromField || replaced(c, migrating) {
			continue
		}
		seen := fieldOf(s.change.Before, c, migrating)
		left, computed := msgp.Field(r.computed, c.field())
		switch {
		case s.layout.onlySQLWrites(c):
			if now, given := msgp.Field(s.change.Value, c.field()); given && !c.same(seen, now) && !c.same(now, r.values[i]) {
				return "the transaction changes column " + c.name + ", which only SQL writes"
			}
		case s.kind == stepUpdate && (c.role == roleCounter || c.role == roleLimit && c.same(seen, fieldOf(s.change.Value, c, migrating))):
		case c.same(seen, r.values[i]), computed && bytes.Equal(left, r.values[i]):
		case seen == nil && !computed && c.catalog.Default: // the column has been added, and the entry has yet to get it
		case unfilled(c, seen, migrating):
		default:
			return "another writer has changed column " + c.name
		}
	}
	return ""
}

// unfilled reports whether a field is absent or zero while the entries are getting the values of its new column.
func unfilled(c *layoutColumn, seen []byte, migrating []columnrule.Column) bool {
	return (seen == nil || msgp.IsZero(seen)) &&
		slices.ContainsFunc(migrating, func(m columnrule.Column) bool { return m.Field == c.field() && m.Rules&columnrule.Added != 0 })
}

// replaced reports whether a migration has changed the values of a column. The sink refuses the steps that write it.
func replaced(c *layoutColumn, migrating []columnrule.Column) bool {
	return slices.ContainsFunc(migrating, func(m columnrule.Column) bool { return m.Field == c.field() && m.Rules&columnrule.Held != 0 }) &&
		!slices.ContainsFunc(migrating, func(m columnrule.Column) bool { return m.NewName == c.field() && m.Rules&columnrule.Forwarded != 0 })
}

// fieldOf returns the field of a column, under its former name if the value is from before a rename.
func fieldOf(value []byte, c *layoutColumn, migrating []columnrule.Column) []byte {
	field, found := msgp.Field(value, c.field())
	if at := slices.IndexFunc(migrating, func(m columnrule.Column) bool { return m.NewName == c.field() }); !found && at >= 0 {
		field, _ = msgp.Field(value, migrating[at].Field)
	}
	return field
}

// after returns the row that a step leaves, as far as its entry tells.
func (r *sharedRow) after(s *step, migrating []columnrule.Column) sharedRow {
	next := *r
	switch {
	case s.keepsValue() && r.follows(s):
		next.rejected = s.change.Seq
		return next
	case s.keepsValue(), s.kind == stepRefused:
		return next
	case s.kind == stepDelete:
		return sharedRow{accepted: s}
	}
	next = sharedRow{values: make([][]byte, len(s.layout.columns)), computed: r.computed, accepted: s}
	if s.onlyAdds { // the entry keeps any rejected values in its other fields
		next.rejected, next.queue, next.doomed, next.offered = r.rejected, r.queue, r.doomed, r.offered
		if r.follows(s) {
			next.rejected = s.change.Seq
		}
	}
	for i := range next.values {
		c := &s.layout.columns[i]
		seen := fieldOf(s.change.Before, c, migrating)
		switch next.values[i] = fieldOf(s.change.Value, c, migrating); {
		case r.values == nil:
		case bytes.Equal(seen, next.values[i]), s.onlyAdds && c.role != roleCounter:
			next.values[i] = r.values[i]
		case s.kind == stepUpdate && c.role == roleCounter:
			next.values[i] = added(r.values[i], seen, next.values[i])
		}
	}
	return next
}

// computedBy returns, as fields, the values of a row that differ from the entry which the accepted step has written, or nil.
// An addition compares no column, so after one they leave out what other writers have changed.
func (r *sharedRow) computedBy(values [][]byte) (computed []byte, err error) {
	s := r.accepted
	for i, value := range values {
		c := &s.layout.columns[i]
		if field, _ := msgp.Field(s.change.Value, c.field()); c.source != fromField || s.layout.onlySQLWrites(c) || c.same(field, value) {
			continue
		}
		left, _ := msgp.Field(r.computed, c.field())
		if uncompared := s.onlyAdds || c.role != roleNone; uncompared && c.same(r.values[i], value) && !bytes.Equal(left, value) {
			continue
		}
		if computed == nil {
			computed = msgp.AppendMapHeader(nil, 0)
		}
		if computed, err = msgp.SetField(nil, computed, c.field(), value); err != nil {
			return nil, err
		}
	}
	return computed, nil
}

func (l *layout) onlySQLWrites(c *layoutColumn) bool {
	return slices.Contains(l.existing.mapping.sqlColumns, c.name)
}

// same reports whether two encoded values are equal for the column. An absent one is NULL.
func (c *layoutColumn) same(a, b []byte) bool {
	if aNull, bNull := a == nil || msgp.KindOf(a) == msgp.Nil, b == nil || msgp.KindOf(b) == msgp.Nil; aNull || bNull {
		return aNull == bNull
	}
	if msgp.Compare(a, b) == 0 {
		return true
	}
	x, badA := c.catalog.Type.AppendText(nil, a)
	y, badB := c.catalog.Type.AppendText(nil, b)
	return badA == nil && badB == nil && bytes.Equal(x, y)
}
