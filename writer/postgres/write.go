package postgres

import (
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// write writes items, those of a partition in their order; known says where spaces rest
// and is kept up to date. Of an entry that changes several times only the last state is
// written, which nobody outside of the transaction could tell.
//
// All partitions go side by side from one change of a space to the next: a space is
// dropped in each of them, and its table is then searched once for all.
func (s *session) write(items []item, known places) error {
	if err := s.record(items); err != nil {
		return err
	}
	if !slices.ContainsFunc(items, func(x item) bool { return x.change.Op != space.Defined }) {
		return s.define(items, known)
	}
	for len(items) > 0 {
		var entries, spaces []item
		entries, spaces, items = untilSpace(items)
		if err := s.writeElements(entries, known); err != nil {
			return err
		}
		if err := s.writeEntries(entries, known); err != nil {
			return err
		}
		if err := s.writeSpaces(spaces, known); err != nil {
			return err
		}
	}
	return nil
}

// untilSpace takes from items, which are in the order of their partitions, what comes in
// each partition before its first change of a space, that change, and the rest.
func untilSpace(items []item) (entries, spaces, rest []item) {
	if !slices.ContainsFunc(items, ofSpace) {
		return items, nil, nil
	}
	for _, x := range items {
		switch {
		case len(spaces) > 0 && spaces[len(spaces)-1].partition == x.partition:
			rest = append(rest, x)
		case ofSpace(x):
			spaces = append(spaces, x)
		default:
			entries = append(entries, x)
		}
	}
	return entries, spaces, rest
}

// writeSpaces defines spaces or removes them with their entries, at most one of each
// partition.
func (s *session) writeSpaces(items []item, known places) error {
	type drops struct {
		partitions []int16
		seqs       []int64
	}
	emptied := map[*layout]*drops{} // mapped tables, and what ends there
	var order []*layout
	if err := s.define(items, known); err != nil {
		return err
	}
	for i := range items {
		x := &items[i]
		at := place{x.partition, x.change.Space}
		if x.change.Op == space.Defined {
			continue
		}
		l := known[at]
		delete(known, at)
		if _, err := s.tx.Exec(s.ctx, s.sql.spaceDrop, int16(at.partition), int32(at.space)); err != nil {
			return err
		}
		if l == nil || l.shared {
			if err := s.clearShared(at); err != nil {
				return err
			}
			continue
		}
		// A later space of the same name may already have rows in an existing table.
		if l.keeps || l.existing != nil && known.uses(at.partition, l) {
			continue
		}
		if l.existing != nil {
			if succeeded, err := l.succeededTogether(s, at.space); err != nil {
				return err
			} else if succeeded {
				continue
			}
		}
		if emptied[l] == nil {
			order, emptied[l] = append(order, l), &drops{}
		}
		d := emptied[l]
		d.partitions, d.seqs = append(d.partitions, int16(at.partition)), append(d.seqs, int64(x.change.Seq))
	}
	for _, l := range order {
		var err error
		if l.existing != nil {
			err = l.deleteAbsent(s, &space.Definition{}, emptied[l].partitions, nil)
		} else {
			_, err = s.tx.Exec(s.ctx, l.clear, emptied[l].partitions, emptied[l].seqs)
		}
		if err != nil {
			return err
		}
	}
	if len(order) == 0 {
		return nil
	}
	return s.settleConstraints()
}

// clearShared removes the entries and elements of a space that has no table of its own.
func (s *session) clearShared(at place) error {
	args := []any{int16(at.partition), int32(at.space)}
	if _, err := s.tx.Exec(s.ctx, s.shared.clear, args...); err != nil {
		return err
	}
	return s.onElements(args, s.sql.elements.dropSpace)
}

// uses reports whether a space of a partition rests in a table.
func (known places) uses(p space.PartitionID, l *layout) bool {
	for at, used := range known {
		if at.partition == p && used == l {
			return true
		}
	}
	return false
}

// define writes the definitions among items, in one round trip.
func (s *session) define(items []item, known places) error {
	b := &pgx.Batch{}
	for _, x := range items {
		if x.change.Op != space.Defined {
			continue
		}
		def, err := space.DecodeDefinition(x.change.Value)
		if err != nil {
			return err
		}
		l, at := s.layout(def.Name), place{x.partition, x.change.Space}
		if was := known[at]; was != nil && was != l {
			return &SchemaError{
				Table: was.table.String(), Problem: fmt.Sprintf("space %d was renamed to %q, which is mapped to table %s", x.change.Space, def.Name, l.table),
				Hint: "map the new name to the same table",
			}
		}
		known[at] = l
		b.Queue(s.sql.spacePut, spaceArguments(x.partition, &def, l)...)
	}
	if b.Len() == 0 {
		return nil
	}
	return s.tx.SendBatch(s.ctx, b).Close()
}

// spaceArguments returns those of the statement spacePut.
func spaceArguments(p space.PartitionID, def *space.Definition, l *layout) []any {
	return []any{int16(p), int32(def.ID), def.Name, l.table.String(), space.AppendDefinition(nil, def)}
}

func (s *session) putSpace(p space.PartitionID, def *space.Definition, l *layout) error {
	_, err := s.tx.Exec(s.ctx, s.sql.spacePut, spaceArguments(p, def, l)...)
	return err
}

// entryID names an entry of a batch.
type entryID struct {
	place
	key string
}

// writeEntries writes what becomes of entries: first what is removed, so that a
// value that must be unique is free for who gets it next.
func (s *session) writeEntries(items []item, known places) error {
	if len(items) == 0 {
		return nil
	}
	skip := superseded(items, known)
	sets := map[*layout]*rowSet{}
	var order []*rowSet
	for i := range items {
		x := &items[i]
		if skip[i] {
			continue
		}
		l := known[place{x.partition, x.change.Space}]
		if l == nil {
			return &datapump.PartitionError{Partition: x.partition, Err: datapump.ErrNewSpace}
		}
		set := sets[l]
		if set == nil {
			set = newRowSet(l)
			if err := set.checkUnaltered(s); err != nil {
				return err
			}
			sets[l], order = set, append(order, set)
		}
		if err := set.add(x); err != nil {
			return err
		}
	}
	for _, set := range order {
		if err := set.removeRows(s); err != nil {
			return err
		}
	}
	mapped := false
	for _, set := range order {
		if err := set.upsertRows(s); err != nil {
			return err
		}
		mapped = mapped || !set.shared
	}
	if !mapped {
		return nil
	}
	return s.settleConstraints()
}

// settleConstraints has mapped tables check what they would check at the end of the
// transaction, while it is still known what has been written. What is written next is
// again checked at its end.
func (s *session) settleConstraints() error {
	_, err := s.tx.Exec(s.ctx, "SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED")
	return err
}

// superseded tells which items need not be written: those that leave their row as it is, and those
// that a later one of the same entry overwrites.
func superseded(items []item, known places) []bool {
	old := make([]bool, len(items))
	last := make(map[entryID]struct{}, len(items))
	for i := len(items) - 1; i >= 0; i-- {
		c := items[i].change
		id := entryID{place{items[i].partition, c.Space}, string(c.Key)}
		if c.Op == space.Claimed || c.Op.OfElements() || c.Op == space.Removed && known[id.place] != nil && known[id.place].ignores(c) {
			old[i] = true
			continue
		}
		if _, later := last[id]; later {
			old[i] = true
			continue
		}
		last[id] = struct{}{}
	}
	return old
}

// rowSet is what one table gets of a batch.
type rowSet struct {
	*layout
	rows    []array // one for each column
	removed []array // one for each key column
	skips   rowSkipping
	existingRows
}

func newRowSet(l *layout) *rowSet {
	set := &rowSet{layout: l, rows: make([]array, len(l.columns)), removed: make([]array, len(l.keys))}
	if l.existing != nil {
		set.rows = append(set.rows, array{})
	}
	set.reset()
	return set
}

// reset empties the set and keeps its memory.
func (set *rowSet) reset() {
	for i := range set.columns {
		set.rows[i].reset(set.columns[i].typ.oid)
	}
	if set.existing != nil {
		set.rows[len(set.columns)].reset(pgtype.TextOID)
		set.existingRows = existingRows{patterns: map[string]struct{}{}}
	}
	for i, k := range set.keys {
		set.removed[i].reset(set.columns[k].typ.oid)
	}
}

// add takes an item in, or names it as refused.
func (set *rowSet) add(x *item) error {
	c, r := x.change, rowOf(x)
	switch c.Op {
	case space.Removed:
		if set.existing != nil {
			set.removedKeys = append(set.removedKeys, c.Key)
			return nil
		}
		for i, k := range set.keys {
			if why := set.columns[k].append(&set.removed[i], &r); why != nil {
				return nil //nolint:nilerr // no row can have this key
			}
		}
		return nil
	case space.Written, space.Updated, space.Released:
		if why := set.addRow(&r); why != nil {
			return x.refused(why)
		}
		return nil
	}
	panic(fmt.Sprintf("postgres: change %d has an unknown kind %d", c.Seq, c.Op))
}

// addRow takes a row in, or says why no row can be; the set is then spoilt.
func (set *rowSet) addRow(r *row) *fault {
	if kind := r.entry.Kind; kind.IsStructure() && !set.shared {
		return &fault{"", "the entry is a " + structure.Kind(kind).String() + ", which no row can hold (keep structures in a space without a mapping)"}
	}
	if set.existing != nil {
		return set.addExistingRow(r)
	}
	for i := range set.columns {
		if why := set.columns[i].append(&set.rows[i], r); why != nil {
			return why
		}
	}
	return nil
}

func (set *rowSet) removeRows(s *session) error {
	if set.existing != nil {
		return set.deleteKeys(s, set.removedKeys, set.skips)
	}
	return runArrays(s, set.remove, set.removed)
}

func (set *rowSet) upsertRows(s *session) error {
	if set.existing != nil {
		return set.upsertExisting(s)
	}
	if err := runArrays(s, set.upsert, set.rows); err != nil {
		return err
	}
	return set.checkPadded(s)
}

// checkPadded fails if the server has cut blanks off a text, which it does without a word. The
// length is asked for each time, since the column may be altered between transactions.
func (set *rowSet) checkPadded(s *session) error {
	for i := range set.rows {
		if set.rows[i].padded == 0 {
			continue
		}
		most, err := pgtable.TextLength(s.ctx, s.tx, set.table.quoted(), set.columns[i].name)
		if err != nil {
			return err
		}
		if most > 0 && set.rows[i].padded > most {
			return &fault{set.columns[i].name, longerThan(most)}
		}
	}
	return nil
}

// runArrays runs a statement for the rows in arrays, if there are any.
func runArrays(s *session, sql string, arrays []array) error {
	if arrays[0].n == 0 {
		return nil
	}
	_, err := s.exec(sql, parameters(arrays)...)
	return err
}

func parameters(arrays []array) [][]byte {
	params := make([][]byte, len(arrays))
	for i := range arrays {
		params[i] = arrays[i].bytes()
	}
	return params
}

// record appends items to the journal, if there is one.
func (s *session) record(items []item) error {
	if !s.w.cfg.Journal || len(items) == 0 {
		return nil
	}
	a := make([]array, 7)
	for i, oid := range []uint32{
		pgtype.Int2OID, pgtype.ByteaOID, pgtype.Int8OID, pgtype.Int2OID, pgtype.Int4OID, pgtype.ByteaOID, pgtype.ByteaOID,
	} {
		a[i].reset(oid)
	}
	for i := range items {
		c := items[i].change
		a[0].addInt16(int16(items[i].partition))
		history := s.histories[items[i].partition]
		a[1].addBytes(history[:])
		a[2].addInt64(int64(c.Seq))
		a[3].addInt16(int16(c.Op))
		a[4].addInt32(int32(c.Space))
		a[5].addBytes(c.Key)
		a[6].addBytes(c.Value)
	}
	return runArrays(s, s.sql.journal, a)
}
