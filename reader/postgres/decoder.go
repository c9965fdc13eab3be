package postgres

import (
	"bytes"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// identityColumn is the flag of a relation's column that is part of the replica identity.
const identityColumn = 1

// decoder turns pgoutput messages into a queue of events. It does no I/O: a row that the log does
// not fully describe is queued as incomplete, for the follower to read from the table.
type decoder struct {
	tables    []*table // nil for those that are not followed
	relations map[uint32]*relation
	// paged says of each table whether the grid reads it by Page while it is followed.
	paged []bool

	begin     *pglogrepl.BeginMessage // of the open transaction, or nil
	committed source.Position         // of the last Commit event
	// written has the rows that a sink has announced in the open transaction.
	written map[pgtable.RowDigest]bool

	queue       []queuedEvent
	queuedBytes int
	// awaited are the transactions that queries must see before the queue is delivered.
	awaited []uint32
}

type queuedEvent struct {
	source.Event
	incomplete bool // a Put that has only its key
}

// relation maps the tuples of a followed table to its mapped columns.
type relation struct {
	index int   // in decoder.tables
	from  []int // each mapped column's position in a tuple, or -1 if it has to be read from the table
	// retyped says that a key column had another type, so its text is good only for finding the row.
	retyped bool
}

// keepalive queues a lone Commit if the server has advanced past changes to other tables.
func (d *decoder) keepalive(sent pglogrepl.LSN) {
	if d.begin == nil && source.Position(sent) > d.committed {
		d.commit(sent)
	}
}

func (d *decoder) commit(end pglogrepl.LSN) {
	d.begin, d.committed = nil, source.Position(end)
	d.queue = append(d.queue, queuedEvent{Event: source.Event{Op: source.Commit, At: d.committed}})
}

// message decodes one message. Changes to tables that the reader does not map are ignored.
func (d *decoder) message(m pglogrepl.Message) error {
	switch m := m.(type) {
	case *pglogrepl.BeginMessage:
		d.begin, d.written = m, nil
	case *pglogrepl.LogicalDecodingMessage:
		d.announcement(m)
	case *pglogrepl.CommitMessage:
		d.commit(m.TransactionEndLSN)
	case *pglogrepl.RelationMessage:
		return d.relation(m)
	case *pglogrepl.InsertMessage:
		d.change(m.RelationID, nil, m.Tuple)
	case *pglogrepl.UpdateMessage:
		d.change(m.RelationID, m.OldTuple, m.NewTuple)
	case *pglogrepl.DeleteMessage:
		d.change(m.RelationID, m.OldTuple, nil)
	case *pglogrepl.TruncateMessage:
		for _, id := range m.RelationIDs {
			if r := d.relations[id]; r != nil {
				d.enqueue(r, source.Truncate, source.Row{}, false)
			}
		}
	}
	return nil
}

// announcement takes in the rows that a sink is about to write.
func (d *decoder) announcement(m *pglogrepl.LogicalDecodingMessage) {
	const size = len(pgtable.RowDigest{})
	if !m.Transactional || m.Prefix != pgtable.WrittenPrefix {
		return
	}
	if d.written == nil {
		d.written = map[pgtable.RowDigest]bool{}
	}
	for rest := m.Content; len(rest) >= size; rest = rest[size:] {
		d.written[pgtable.RowDigest(rest)] = true
	}
}

// relation takes in a table's columns as they were at this point of the log. If a column was missing
// then or had another type, rows are read from the table.
func (d *decoder) relation(m *pglogrepl.RelationMessage) error {
	index := slices.IndexFunc(d.tables, func(t *table) bool { return t != nil && t.codec.Table.OID == m.RelationID })
	if index < 0 {
		return nil
	}
	t, r := d.tables[index], &relation{index: index}
	for i, want := range t.codec.Columns {
		at := slices.IndexFunc(m.Columns, func(c *pglogrepl.RelationMessageColumn) bool { return c.Name == want.Name })
		switch key := slices.Contains(t.codec.Key, i); {
		case at < 0 && key:
			return positionLost("the log has changes to %s from a time when key column %s was missing", t, want.Name)
		case at < 0:
		case key && m.Columns[at].Flags&identityColumn == 0 && t.codec.Table.Kind != 'p':
			// The flags of a partitioned table say nothing: its partitions have their own identities.
			return positionLost("the log has changes to %s from a time when its replica identity lacked column %s", t, want.Name)
		case m.Columns[at].DataType == want.Type.OID && m.Columns[at].TypeModifier == want.Type.Modifier:
		case key:
			r.retyped = true
		default:
			at = -1
		}
		r.from = append(r.from, at)
	}
	d.relations[m.RelationID] = r
	return nil
}

// change queues the events of an insert, an update or a delete. An update has an old tuple only if
// its replica identity has changed or is the full row.
func (d *decoder) change(id uint32, before, after *pglogrepl.TupleData) {
	r := d.relations[id]
	if r == nil {
		return
	}
	t := d.tables[r.index]
	if t.Follow {
		d.nameKeys(r, before, after)
		return
	}
	var oldKey []byte
	if before != nil {
		columns, _ := r.columns(before, nil)
		oldKey, _ = t.codec.AppendKey(nil, columns) // a row without a valid key has no entry to delete
	}
	var row source.Row
	incomplete := false
	if after != nil {
		if columns, complete := r.columns(after, before); complete && t.Where == "" {
			t.convert(&row, columns)
		} else {
			row.Key, row.Err = t.codec.AppendKey(nil, columns)
			incomplete = row.Err == nil
		}
	}
	if len(oldKey) > 0 && !bytes.Equal(oldKey, row.Key) {
		d.enqueue(r, source.Delete, source.Row{Key: oldKey}, false)
	}
	if after != nil {
		d.enqueue(r, source.Put, row, incomplete)
	}
}

// nameKeys queues the keys of a change in a table that the grid writes. The grid reads the rows that its sink has written
// again anyway, and must not take them for those of another writer.
func (d *decoder) nameKeys(r *relation, before, after *pglogrepl.TupleData) {
	t := d.tables[r.index]
	for _, tuple := range []*pglogrepl.TupleData{before, after} {
		if tuple == nil {
			continue
		}
		columns, _ := r.columns(tuple, before)
		switch key, err := t.codec.AppendKey(nil, columns); {
		case err == nil && !d.written[pgtable.DigestOf(t.codec.Table.OID, key)]:
			d.enqueue(r, source.Put, source.Row{Key: key}, false)
		case err != nil && tuple == after && t.Where == "" && t.Load != loadOnMiss && !t.newRowsOnly(): // the space should have this row
			d.enqueue(r, source.Put, source.Row{Err: err}, false)
		}
	}
}

// columns returns the text forms of the mapped columns, and whether the log has all of them. An
// unchanged large value is taken from the old tuple, if that has it.
func (r *relation) columns(tuple, before *pglogrepl.TupleData) (columns [][]byte, complete bool) {
	columns, complete = make([][]byte, len(r.from)), !r.retyped
	for i, at := range r.from {
		switch {
		case at < 0:
			complete = false
		case tuple.Columns[at].DataType != pglogrepl.TupleDataTypeToast:
			columns[i] = tuple.Columns[at].Data
		case before != nil && before.Columns[at].DataType == pglogrepl.TupleDataTypeText:
			columns[i] = before.Columns[at].Data
		default:
			complete = false
		}
	}
	return columns, complete
}

func (d *decoder) enqueue(r *relation, op source.Op, row source.Row, incomplete bool) {
	// The commit record starts at FinalLSN, which can be where the previous one ends.
	d.queue = append(d.queue, queuedEvent{source.Event{Op: op, Table: r.index, Row: row, At: source.Position(d.begin.FinalLSN) + 1}, incomplete})
	d.queuedBytes += len(row.Key) + len(row.Value)
	t := d.tables[r.index]
	if queried := incomplete || d.paged[r.index] || t.Load == loadOnMiss || t.Follow; queried && !slices.Contains(d.awaited, d.begin.Xid) {
		d.awaited = append(d.awaited, d.begin.Xid)
	}
}

// reset empties the queue after its delivery.
func (d *decoder) reset() {
	clear(d.queue)
	d.queue, d.queuedBytes, d.awaited = d.queue[:0], 0, d.awaited[:0]
}
