package postgres

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// A batch locks and reads its rows of shared tables before it writes any, so whatever changes them from then on is its
// own doing. It leaves two kinds of records for the reader, in its own transaction:
//
//   - rejection is an outbox. It has the job of each rejected transaction, until the reader has put it into its queue.
//   - shared_row has the rows that differ from their entries because of the sink: after a rejection, or because the
//     database has computed values. The reader removes a record when the entry has its row.

// sharedBatch is the state of some transactions of a batch while they are written.
type sharedBatch struct {
	txns []*transaction
	// before has the rows as they were locked, and recorded those of them that shared_row has.
	before   sharedRows
	recorded map[rowID]bool
}

// sharedStatements are those for the records.
type sharedStatements struct{ readRows, putRows, putJobs, readOffers, putCascaded string }

func newSharedStatements(fill func(string) string) sharedStatements {
	return sharedStatements{
		readOffers: fill(readOffersStatement), putCascaded: fill(putCascadedStatement),
		readRows: fill(`SELECT x.n, r.seq, r.rejected, r.queue, r.computed FROM unnest($1::integer[], $2::bytea[]) WITH ORDINALITY AS x(space, key, n)
			JOIN {schema}.shared_row r ON (r.sink, r.space, r.key) = ({sink}, x.space, x.key)`),
		putRows: fill(`INSERT INTO {schema}.shared_row (sink, space, key, seq, rejected, queue, computed)
			SELECT {sink}, x.* FROM unnest($1::integer[], $2::bytea[], $3::bigint[], $4::boolean[], $5::text[], $6::bytea[]) AS x
			ON CONFLICT (sink, space, key) DO UPDATE SET seq = EXCLUDED.seq, rejected = EXCLUDED.rejected, queue = EXCLUDED.queue, computed = EXCLUDED.computed`),
		putJobs: fill(`INSERT INTO {schema}.rejection (sink, id, queue, job, whole, at)
			SELECT {sink}, x.*, clock_timestamp() FROM unnest($1::text[], $2::text[], $3::bytea[], $4::bytea[]) AS x ON CONFLICT DO NOTHING`),
	}
}

// sharedRelations returns the tables that only a sink with shared tables has.
func sharedRelations(schema string) []relation {
	return []relation{
		{name: tableName{schema, "shared_row"}, columns: []relationColumn{
			required("sink", "smallint"), required("space", "integer"), required("key", "bytea"), required("seq", "bigint"),
			required("rejected", "boolean"), required("queue", "text"), optional("computed", "bytea"),
		}, more: "PRIMARY KEY (sink, space, key)", unique: []string{"sink", "space", "key"}},
		{name: tableName{schema, "rejection"}, columns: []relationColumn{
			required("sink", "smallint"), required("id", "text"), required("queue", "text"), optional("job", "bytea"), optional("whole", "bytea"),
			required("at", "timestamp with time zone"),
		}, more: "PRIMARY KEY (sink, id)", unique: []string{"sink", "id"}},
		traceRelation(schema),
	}
}

// SharesRows reports whether SQL writes a mapped table too. A resync overwrites those writes, so the
// grid starts none by itself. It does not block.
func (x optionalMethods) SharesRows() bool { return x.w.sharesRows() }

func (w *Writer) sharesRows() bool {
	return slices.ContainsFunc(w.cfg.Mappings, func(m Mapping) bool { return m.shared })
}

// announce tells the reader, through the replication stream, which rows of followed tables the transaction writes.
func (o *orderedSession) announce(txns []*transaction) error {
	var digests []byte
	for _, t := range txns {
		for i := range t.steps {
			if s := &t.steps[i]; s.ofExistingTable() && s.layout.existing.mapping.follow {
				digest := pgtable.DigestOf(s.layout.oid, s.change.Key)
				digests = append(digests, digest[:]...)
			}
		}
	}
	if digests == nil {
		return nil
	}
	_, err := o.tx.Exec(o.ctx, "SELECT pg_logical_emit_message(true, $1::text, $2::bytea)", pgtable.WrittenPrefix, digests)
	return err
}

// writeOrReject is writeTransactions, except that those of shared tables are rejected at a conflict, and never held.
func (o *orderedSession) writeOrReject(txns []*transaction) error {
	if err := o.announce(txns); err != nil {
		return err
	}
	write, first := o.writeTransactions, o.settled
	if o.w.sharesRows() {
		write = o.writeShared
	}
	err := write(txns)
	if err != nil && !errors.Is(err, errNewTransaction) {
		return err
	}
	return cmp.Or(o.recordVerdicts(txns[:o.settled-first]), err)
}

// writeShared is writeOrReject for a sink with shared tables.
func (o *orderedSession) writeShared(txns []*transaction) error {
	b, err := o.lockShared(txns)
	if err != nil {
		return err
	}
	b.before.judge(txns, o.migratingColumns)
	first := o.settled
	o.sharing = b
	err = o.writeTransactions(txns)
	if o.sharing = nil; err != nil && !errors.Is(err, errNewTransaction) {
		return err
	}
	done := txns[:o.settled-first]
	return cmp.Or(o.recordRows(b, done), o.recordJobs(done), err)
}

func (o *orderedSession) migratingColumns(s *step) []columnrule.Column {
	return o.migrationOf(s).columns
}

// reject rejects a transaction. why is its refusal, or nil if it has a conflict or touches a key with a dead letter.
func (o *orderedSession) reject(t *transaction, why error) {
	if t.conflict != nil {
		return
	}
	if t.refused = why; why == nil {
		t.refused = &fault{"", "it writes a row that has a dead letter"}
	}
	o.sharing.before.judge(o.sharing.txns, o.migratingColumns)
}

// lockShared reads the records of all rows that transactions write. It then locks and reads the rows of shared tables,
// and those whose entries have a rejected write.
func (o *orderedSession) lockShared(txns []*transaction) (*sharedBatch, error) {
	b := &sharedBatch{txns: txns, before: sharedRows{}, recorded: map[rowID]bool{}}
	for _, t := range txns {
		for i := range t.steps {
			s := &t.steps[i]
			s.ifAbsent = s.ifAbsent || s.kind == stepCreate && s.sharedSpace() != ""
			s.onlyAdds = s.changesOnlyCounters(o.migratingColumns)
		}
		t.all = slices.Clone(t.steps)
	}
	steps := lastSteps(txns)
	if err := o.readRecords(b, steps); err != nil {
		return nil, err
	}
	tracked := make(sharedRows, len(steps))
	if err := o.readOffers(tracked, steps); err != nil {
		return nil, err
	}
	steps = slices.DeleteFunc(steps, func(s *step) bool { return s.sharedSpace() == "" && b.before[s.row()].rejected == 0 })
	found, err := o.readRows(steps, true)
	for _, s := range steps {
		r := b.before[s.row()]
		if r.values = found[s.row()]; r.values == nil && r.rejected == 0 && s.layout.traits.cascades && !o.readerRuns(s) {
			r.lacksRow = true // the sink's cascades are not recorded then
		}
		tracked[s.row()] = r
	}
	b.before = tracked
	return b, err
}

// lastSteps returns the last step of each row of an existing table.
func lastSteps(txns []*transaction) (steps []*step) {
	seen := map[rowID]bool{}
	for _, t := range slices.Backward(txns) {
		for i := len(t.all) - 1; i >= 0; i-- {
			if s := &t.all[i]; s.ofExistingTable() && !seen[s.row()] {
				steps, seen[s.row()] = append(steps, s), true
			}
		}
	}
	return steps
}

func (o *orderedSession) readRecords(b *sharedBatch, steps []*step) error {
	spaces, keys := make([]int32, len(steps)), make([][]byte, len(steps))
	for i, s := range steps {
		spaces[i], keys[i] = int32(s.change.Space), s.change.Key
	}
	rows, err := o.tx.Query(o.ctx, o.sql.shared.readRows, spaces, keys)
	if err != nil {
		return err
	}
	var n int
	var seq int64
	var isRejected bool
	var r sharedRow
	_, err = pgx.ForEachRow(rows, []any{&n, &seq, &isRejected, &r.queue, &r.computed}, func() error {
		if isRejected {
			r.rejected = space.Seq(seq)
		}
		r.setRecordedFields(r.computed)
		id := steps[n-1].row()
		b.before[id], b.recorded[id], r = r, true, sharedRow{}
		return nil
	})
	return err
}

// readRows returns the encoded columns of the rows of steps that exist. With lock, no other writer can change them afterwards.
func (o *orderedSession) readRows(steps []*step, lock bool) (map[rowID][][]byte, error) {
	byTable, found := map[*layout][]*rowValues{}, make(map[rowID][][]byte, len(steps))
	for _, s := range steps {
		if row := s.layout.encodeKey(s); row != nil {
			byTable[s.layout] = append(byTable[s.layout], row)
		}
	}
	for _, l := range o.layouts() {
		if err := o.readTable(byTable[l], lock, found); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// readTable is readRows for one table. It bisects to the keys that the server cannot cast, which have no row.
func (o *orderedSession) readTable(keys []*rowValues, lock bool, found map[rowID][][]byte) error {
	if len(keys) == 0 {
		return nil
	}
	err := o.within(func() error { return o.selectRows(keys, lock, found) })
	switch {
	case !forGood(err):
		return err
	case len(keys) == 1:
		return nil
	}
	if err := o.readTable(keys[:len(keys)/2], lock, found); err != nil {
		return err
	}
	return o.readTable(keys[len(keys)/2:], lock, found)
}

// selectRows locks in a statement of its own, because the settings for reading are undone together with any locks.
func (o *orderedSession) selectRows(keys []*rowValues, lock bool, found map[rowID][][]byte) error {
	l := keys[0].step.layout
	relation, params := relationOf(keys, nil, false)
	matches, names := make([]string, len(l.keys)), make([]string, len(l.columns))
	for i, k := range l.keys {
		matches[i] = l.sameColumn("t.", "w", k)
	}
	for i := range l.columns {
		names[i] = "t." + quote(l.columns[i].name)
	}
	from := fmt.Sprintf(" FROM %s t, %s w WHERE %s", l.table.quoted(), relation, strings.Join(matches, " AND "))
	if lock {
		keys = slices.Clone(keys)
		locked := make([]bool, len(keys))
		err := o.selectAll([]query{{"SELECT w.grid_row" + from + " FOR NO KEY UPDATE OF t", params, formatsOf(keys)}}, false, func(_ int, v [][]byte) {
			locked[rowNumber(v[0])] = true
		})
		if err != nil || !slices.Contains(locked, true) {
			return err
		}
		for i := range keys {
			if !locked[i] { // a row that is inserted from now on is not locked, and must not count
				keys[i] = nil
			}
		}
	}
	return o.selectAll([]query{{"SELECT w.grid_row, " + strings.Join(names, ", ") + from, params, formatsOf(keys)}}, true, func(_ int, v [][]byte) {
		if key := keys[rowNumber(v[0])]; key != nil {
			found[key.step.row()] = l.encodedColumns(v[1:])
		}
	})
}

// rowNumber returns the index that the column grid_row of relationOf stands for.
func rowNumber(text []byte) int {
	n, _ := strconv.Atoi(string(text))
	return n - 1
}

// encodedColumns converts text forms as a reader does. One that no field can have stays a text.
func (l *layout) encodedColumns(texts [][]byte) [][]byte {
	values := make([][]byte, len(texts))
	for i, text := range texts {
		var err error
		if values[i], err = l.columns[i].catalog.Type.AppendValue(nil, text); err != nil {
			values[i] = msgp.AppendString(nil, text)
		}
	}
	return values
}

// recordRows records the rows that transactions have left unlike their entries.
func (o *orderedSession) recordRows(b *sharedBatch, txns []*transaction) error {
	after, steps := b.before.judge(txns, o.migratingColumns), lastSteps(txns)
	written, err := o.readRows(slices.DeleteFunc(slices.Clone(steps), func(s *step) bool {
		accepted := after[s.row()].accepted
		return accepted == nil || accepted.kind == stepDelete || s.sharedSpace() == ""
	}), false)
	if err != nil {
		return err
	}
	var (
		spaces         []int32
		keys, computed [][]byte
		seqs           []int64
		isRejected     []bool
		queues         []string
	)
	for _, s := range steps {
		r := after[s.row()]
		if r.accepted != nil {
			r.lacksRow = r.values != nil && written[s.row()] == nil && s.sharedSpace() != "" && s.layout.traits.cascades
			if r.computed, err = r.computedBy(written[s.row()]); err != nil {
				return fmt.Errorf("postgres: record what the database has computed for row %.64q of table %s: %w", s.change.Key, s.layout.table, err)
			}
		}
		if was := b.before[s.row()]; r.rejected != 0 && r.rejected == was.rejected && bytes.Equal(r.computed, was.computed) {
			continue // writing it again could undo its removal by the reader
		}
		if r.rejected != 0 || r.computed != nil || r.accepted != nil && r.lacksRow || r.accepted != nil && b.recorded[s.row()] {
			spaces, keys, seqs = append(spaces, int32(s.change.Space)), append(keys, s.change.Key), append(seqs, int64(cmp.Or(r.rejected, s.change.Seq)))
			isRejected, queues, computed = append(isRejected, r.rejected != 0), append(queues, r.queue), append(computed, r.recordedFields())
		}
	}
	if keys != nil {
		_, err = o.tx.Exec(o.ctx, o.sql.shared.putRows, spaces, keys, seqs, isRejected, queues, computed)
	}
	return err
}

// recordJobs puts the rejected transactions into the outbox. A job is named after its first change, so a transaction that
// is rejected again, after the database has lost the record, has the same name. One that is too large is also kept whole.
func (o *orderedSession) recordJobs(txns []*transaction) error {
	var ids, queues []string
	var jobs, whole [][]byte
	var trace rejectionTrace
	for _, t := range txns {
		if t.conflict == nil {
			continue
		}
		job, first := jobOf(t), &t.all[0]
		value, kept := job.Encode(), []byte(nil)
		if len(value) > rejected.MaxJobBytes {
			value, kept = job.WithoutValues().Encode(), value
		}
		ids = append(ids, fmt.Sprintf("%s-%d-%d", o.histories[first.partition], first.partition, first.change.Seq))
		queues, jobs, whole = append(queues, t.queue), append(jobs, value), append(whole, kept)
		trace.add(ids[len(ids)-1], job, o.letters.reason)
	}
	if ids == nil {
		return nil
	}
	if _, err := o.tx.Exec(o.ctx, o.sql.shared.putJobs, ids, queues, jobs, whole); err != nil {
		return err
	}
	return o.putTrace(&trace)
}

// jobOf returns the job of a rejected transaction, with its net effect on each entry.
func jobOf(t *transaction) *rejected.Job {
	job := &rejected.Job{Reason: withoutLetterAdvice(reasonOf(t.conflict)), At: time.Now(), Origin: originOf(t)}
	at := map[entryID]int{}
	for i := range t.all {
		s := &t.all[i]
		if _, known := at[s.id()]; !known {
			w := rejected.Write{Space: "#" + strconv.Itoa(int(s.change.Space)), Key: s.change.Key, Before: s.change.Before}
			if s.ofExistingTable() {
				w.Space = s.layout.existing.mapping.Space
			}
			at[s.id()], job.Writes = len(job.Writes), append(job.Writes, w)
		}
		w := &job.Writes[at[s.id()]]
		if w.After = s.change.Value; s.change.Op == space.Removed {
			w.After = nil
		}
	}
	return job
}

// withoutLetterAdvice cuts off the closing parenthesis of a reason if it says what to do with a dead letter, since a rejected
// transaction has none.
func withoutLetterAdvice(reason string) string {
	if at := strings.LastIndex(reason, " ("); at >= 0 && strings.HasSuffix(reason, ")") && strings.Contains(reason[at:], " the letter") {
		return reason[:at]
	}
	return reason
}
