package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// An ordered batch has whole transactions of all partitions. They are written in their order, in one transaction of the
// database that locks every watermark, unless ordered_split.go needs more.
//
// ordered_step.go turns them into steps, ordered_plan.go those into statements,
// ordered_attempt.go finds what the database refuses, and ordered_held.go keeps that as dead letters.

var _ datapump.OrderedSink = (*Writer)(nil)

// orderedSession is the transaction of one ordered batch, or of one operation on its dead letters.
type orderedSession struct {
	*session
	marks map[space.PartitionID]*mark
	known places
	// placesChanged says that a space may have been defined or dropped. Otherwise nextPlaces is for the next batch, or nil.
	placesChanged bool
	nextPlaces    *placesCache
	held          *heldSet
	// cascaded counts for each table the rows that were deleted, less the deletes of its own entries.
	cascaded map[*layout]int64
	// settled counts the transactions of the grid that have been written or held, and wrote says that one has changed rows.
	settled int
	wrote   bool
	// retryLater says that a dead letter may succeed in another transaction.
	retryLater bool
	// overwritten is the value of overwrittenSetting before the commit.
	overwritten string

	migrations migrations
	sharing    *sharedBatch // nil unless transactions are being written, and some table is shared
}

// transaction is the changes of one transaction of the grid.
type transaction struct {
	number uint64
	items  []item
	steps  []step
	// awaited is nil unless jobs wait for it, and parked says that it has become dead letters.
	awaited []awaitedTransaction
	parked  bool
	// keptAs is the token under which it has been written already, as a proposal, or nil.
	keptAs []byte

	// The rest is set only if some table is shared. all has the steps, including those that need no statement.
	all []step
	// queue names the space whose function gets the transaction if it is rejected. Without one it is held instead.
	queue string
	// conflict is why it is rejected, or nil. That is refused if the database has refused it.
	conflict, refused error
}

// Standings returns how far the sink has come in each partition, as datapump.OrderedSink says.
func (w *Writer) Standings(ctx context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	c, err := w.catalog(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := w.pool.Query(ctx, c.sql.ordered.standings)
	if err != nil {
		return nil, w.failed(err)
	}
	var (
		p                    int16
		history              []byte
		seq, letters, parked int64
	)
	all := map[space.PartitionID]datapump.PartitionStanding{}
	_, err = pgx.ForEachRow(rows, []any{&p, &history, &seq, &letters, &parked}, func() error {
		s := datapump.PartitionStanding{Standing: datapump.Standing{Seq: space.Seq(seq), Letters: uint64(letters), Parked: uint64(parked)}}
		copy(s.History[:], history)
		all[space.PartitionID(p)] = s
		return nil
	})
	return all, w.failed(err)
}

// transactOrdered runs fn with all partitions locked and the dead letters loaded. If a table has been altered, it reads
// the catalog again and retries once.
func (w *Writer) transactOrdered(ctx context.Context, fn func(*orderedSession) error) error {
	err := w.transactOrderedOnce(ctx, fn)
	if errors.Is(err, errAltered) {
		err = w.transactOrderedOnce(ctx, fn)
	}
	return err
}

func (w *Writer) transactOrderedOnce(ctx context.Context, fn func(*orderedSession) error) error {
	var o *orderedSession
	var blockers *blockerWatch
	err := w.transact(ctx, func(s *session) (err error) {
		o = &orderedSession{session: s, cascaded: map[*layout]int64{}}
		if err := o.open(); err != nil {
			return err
		}
		if blockers, err = o.watchBlockers(); err != nil {
			return err
		}
		defer blockers.stop()
		if err := fn(o); err != nil {
			return err
		}
		if err := o.checkMigrations(); err != nil {
			return err
		}
		return o.sealHeld()
	})
	if err != nil {
		return blockers.explain(ctx, err)
	}
	w.held.Store(o.held)
	w.places.Store(o.nextPlaces)
	o.reportOverwritten()
	if w.diverged.addCascaded(o.cascaded); o.retryLater {
		w.exchangeSoon()
	}
	return nil
}

// open locks the partitions, and reads what the steps depend on.
func (o *orderedSession) open() (err error) {
	partitions := make([]int16, max(o.w.cfg.Partitions, o.grid))
	for i := range partitions {
		partitions[i] = int16(i)
	}
	if o.marks, err = o.lock(partitions); err != nil {
		return err
	}
	for p, m := range o.marks {
		o.histories[p] = m.history
	}
	if err := o.checkTraits(); err != nil {
		return err
	}
	if err := o.loadPlaces(partitions); err != nil {
		return err
	}
	return o.loadHeld()
}

// applyOrdered is Apply for an ordered batch.
func (w *Writer) applyOrdered(ctx context.Context, b *datapump.Batch) error {
	for limit := math.MaxInt; limit > 0; {
		var next int
		err := w.transactOrdered(ctx, func(o *orderedSession) (err error) {
			next, err = o.apply(b, limit)
			return err
		})
		if _, gap := errors.AsType[*datapump.GapError](err); gap {
			w.setBack("a partition has less than it had")
		}
		if err != nil {
			return err
		}
		limit = next
	}
	return nil
}

// apply writes at most limit transactions of a batch. It returns the limit for the rest, or 0 if none are left.
func (o *orderedSession) apply(b *datapump.Batch, limit int) (next int, err error) {
	ahead, err := o.readAhead()
	if err != nil {
		return 0, err
	}
	var due []dueSection
	var items []item
	refusals := map[datapump.LetterID]string{}
	for i := range b.Sections {
		x := &b.Sections[i]
		m := cmp.Or(o.marks[x.Partition], new(mark))
		if err := m.check(x); err != nil {
			return 0, &datapump.PartitionError{Partition: x.Partition, Err: err}
		}
		if x.Through > m.seq {
			due = append(due, dueSection{x, m.seq})
		}
		items = ahead.take(items, x, m.seq)
		for j := range x.Dead {
			refusals[datapump.LetterID{Partition: x.Partition, Seq: x.Dead[j].Seq}] = x.Dead[j].Reason
		}
	}
	txns := transactionsOf(items)
	switch err := o.writeAll(txns[:min(limit, len(txns))], refusals); {
	case errors.Is(err, errNewTransaction):
		return max(1, o.settled), o.recordPart(txns[:o.settled])
	case err != nil:
		return 0, err
	case limit < len(txns):
		return 2 * limit, o.recordPart(txns[:limit])
	}
	if err := o.writeAhead(ahead); err != nil || len(due) == 0 {
		return 0, err
	}
	return 0, o.moveAll(due)
}

// transactionsOf groups the changes of a batch by the numbers in their marks, in that order.
func transactionsOf(items []item) []*transaction {
	byNumber := map[uint64]*transaction{}
	for _, x := range items {
		mark, _ := order.MarkOf(x.change.Extra)
		t := byNumber[mark.Stamp.Count]
		if t == nil {
			t = &transaction{number: mark.Stamp.Count}
			byNumber[t.number] = t
		}
		t.items = append(t.items, x)
	}
	return slices.SortedFunc(maps.Values(byNumber), func(a, b *transaction) int { return cmp.Compare(a.number, b.number) })
}

// writeAll writes transactions or makes dead letters of them. Changes of spaces lie between them, and decide where the
// later ones go.
func (o *orderedSession) writeAll(txns []*transaction, refusals map[datapump.LetterID]string) error {
	wrote := len(txns) > 0
	if err := o.findKept(txns); err != nil {
		return err
	}
	for len(txns) > 0 {
		spaces, kept := ofSpace(txns[0].items[0]), txns[0].keptAs != nil
		n := slices.IndexFunc(txns, func(t *transaction) bool { return ofSpace(t.items[0]) != spaces || (t.keptAs != nil) != kept })
		if n < 0 {
			n = len(txns)
		}
		var err error
		switch {
		case spaces:
			err = o.writeSpaceChanges(txns[:n])
		case kept:
			err = o.passKept(txns[:n])
		default:
			if err = o.makeSteps(txns[:n], refusals); err == nil {
				err = o.writeOrReject(txns[:n])
			}
		}
		if err != nil {
			return err
		}
		txns = txns[n:]
	}
	if !wrote {
		return nil
	}
	return o.retryHeld(inlineRetries)
}

func (o *orderedSession) writeSpaceChanges(txns []*transaction) error {
	var items []item
	for _, t := range txns {
		items = append(items, t.items...)
	}
	o.settled += len(txns)
	return o.writeItems(items)
}

// writeItems writes changes as a sink without an order does.
func (o *orderedSession) writeItems(items []item) error {
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.partition, b.partition) })
	o.placesChanged = o.placesChanged || slices.ContainsFunc(items, ofSpace)
	return o.write(items, o.known)
}

func (o *orderedSession) makeSteps(txns []*transaction, refusals map[datapump.LetterID]string) error {
	for _, t := range txns {
		for _, x := range t.items {
			if err := o.learnSpace(place{x.partition, x.change.Space}); err != nil {
				return err
			}
		}
		t.steps, t.awaited = o.awaitedSteps(t.items, refusals)
	}
	return nil
}

// learnSpace makes sure that the sink knows a space. A reader's sink may have passed the definition under its earlier settings.
// It has missed nothing else, because clients write only after the table is loaded.
func (o *orderedSession) learnSpace(at place) error {
	if o.known[at] != nil {
		return nil
	}
	if o.w.adoptsSettings() && o.w.cfg.Definition != nil {
		if def := o.w.cfg.Definition(at.space); def != nil && o.mapped[def.Name] != nil {
			o.known[at], o.placesChanged = o.mapped[def.Name], true
			return o.putSpace(at.partition, def, o.known[at])
		}
	}
	return &datapump.PartitionError{Partition: at.partition, Err: datapump.ErrNewSpace}
}

// aheadSet has the changes beyond the watermarks that are written already: the last parts of two-phase commits, and
// the first part of a batch that is split. They are rows of the table stage under build 0, which no resync has.
type aheadSet struct {
	seqs    map[space.PartitionID][]int64
	changed map[space.PartitionID]bool
}

func (o *orderedSession) readAhead() (*aheadSet, error) {
	rows, err := o.tx.Query(o.ctx, o.sql.ordered.aheadRead)
	if err != nil {
		return nil, err
	}
	a := &aheadSet{seqs: map[space.PartitionID][]int64{}, changed: map[space.PartitionID]bool{}}
	var p int16
	var seqs []int64
	_, err = pgx.ForEachRow(rows, []any{&p, &seqs}, func() error {
		a.seqs[space.PartitionID(p)], seqs = seqs, nil
		return nil
	})
	return a, err
}

// take appends the changes of a section that the sink does not have, and records those beyond its new watermark.
func (a *aheadSet) take(items []item, x *datapump.Section, watermark space.Seq) []item {
	before, through := a.seqs[x.Partition], int64(max(x.Through, watermark))
	seqs := slices.DeleteFunc(slices.Clone(before), func(seq int64) bool { return seq <= through })
	for i := range x.Changes {
		c := &x.Changes[i]
		if _, has := slices.BinarySearch(before, int64(c.Seq)); has || c.Seq <= watermark {
			continue
		}
		if items = append(items, item{x.Partition, c}); int64(c.Seq) > through {
			seqs = append(seqs, int64(c.Seq))
		}
	}
	if slices.Sort(seqs); !slices.Equal(seqs, before) {
		a.seqs[x.Partition], a.changed[x.Partition] = seqs, true
	}
	return items
}

func (o *orderedSession) writeAhead(a *aheadSet) error {
	b := &pgx.Batch{}
	for p := range a.changed {
		if seqs := a.seqs[p]; len(seqs) == 0 {
			b.Queue(o.sql.ordered.aheadDrop, int16(p))
		} else {
			b.Queue(o.sql.ordered.aheadPut, int16(p), seqs)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	if err := o.tx.SendBatch(o.ctx, b).Close(); err != nil {
		return fmt.Errorf("postgres: record the changes beyond the watermarks: %w", err)
	}
	return nil
}

// orderedStatements are those that only an ordered sink needs.
type orderedStatements struct {
	standings                          string
	aheadRead, aheadPut, aheadDrop     string
	letters, fingerprint, lettersOfKey string
	recreated                          string
}

func newOrderedStatements(fill func(string) string) orderedStatements {
	return orderedStatements{
		standings: fill(`SELECT partition, history, seq, coalesce(letters, 0), coalesce(parked, 0) FROM {schema}.watermark LEFT JOIN (
				SELECT partition, count(*) FILTER (WHERE NOT parked) AS letters, count(*) FILTER (WHERE parked) AS parked
				FROM {schema}.dead_letter WHERE sink = {sink} GROUP BY partition
			) d USING (partition) WHERE sink = {sink}`),
		aheadRead: fill(`SELECT partition, encode(entry, 'escape')::bigint[] FROM {schema}.stage
			WHERE sink = {sink} AND partition IN (SELECT partition FROM {schema}.watermark WHERE sink = {sink}) AND build = 0`),
		aheadPut: fill(`INSERT INTO {schema}.stage (sink, partition, build, space, key, entry)
			VALUES ({sink}, $1, 0, 0, '', convert_to($2::bigint[]::text, 'UTF8'))
			ON CONFLICT (sink, partition, build, space, key) DO UPDATE SET entry = EXCLUDED.entry`),
		aheadDrop:   fill(`DELETE FROM {schema}.stage WHERE sink = {sink} AND partition = $1 AND build = 0`),
		letters:     fill(`SELECT partition, seq, parked, reason, change, at FROM {schema}.dead_letter WHERE sink = {sink} ORDER BY at, partition, seq`),
		fingerprint: fill(`SELECT count(*) || ' ' || coalesce(sum(seq), 0) || ' ' || coalesce(max(at)::text, '') FROM {schema}.dead_letter WHERE sink = {sink}`),
		lettersOfKey: fill(`WITH gone AS (
				DELETE FROM {schema}.dead_letter d USING unnest($1::smallint[], $2::integer[], $3::bytea[]) AS x(partition, space, key)
				WHERE d.sink = {sink} AND (d.partition, d.space, d.key) = (x.partition, x.space, x.key) RETURNING d.partition
			) UPDATE {schema}.watermark SET settled = settled + 1 WHERE sink = {sink} AND partition IN (SELECT partition FROM gone)`),
		recreated: fill(`UPDATE {schema}.content SET digest = '' WHERE sink = {sink} AND EXISTS (
			SELECT FROM {schema}.mapped m, ` + pgtable.NamedRelations + ` c
			WHERE m.sink = {sink} AND c.oid = ANY ($1) AND m.name = c.qualified
				AND NOT EXISTS (SELECT FROM {schema}.mapped WHERE relation = c.oid AND name = m.name))`),
	}
}
