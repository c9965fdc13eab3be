package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid/space"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A proposal is a transaction that the grid commits only if the database accepts it. It is written as a batch would write it,
// in a savepoint that stays open until the grid has decided. The database's commit also records its token, as a row of the table
// stage under the partition -3. The batch that brings the transaction finds that row, removes it, and writes nothing.

const (
	// putKeptStatement records tokens with the partitions of their notes, and the time as their build. It removes those that
	// no change will ever bring: every transaction of an earlier session has been delivered before this one began.
	putKeptStatement = `WITH abandoned AS (
			DELETE FROM %[1]s.stage WHERE sink = %[2]s AND partition = -3 AND build < extract(epoch FROM now() - interval '10 minutes')::bigint
		) INSERT INTO %[1]s.stage (sink, partition, build, space, key, entry)
		SELECT %[2]s, -3, extract(epoch FROM now())::bigint, x.*, '' FROM unnest($1::integer[], $2::bytea[]) x ON CONFLICT DO NOTHING`
	findKeptStatement = `SELECT ARRAY(SELECT key FROM %s.stage WHERE sink = %s AND partition = -3 AND key = ANY ($1))`
	dropKeptStatement = `DELETE FROM %s.stage WHERE sink = %s AND partition = -3 AND key = ANY ($1)`
)

// proposalLockTimeout is how long a proposal waits for a lock. It is short, because all others wait behind it.
const proposalLockTimeout = 20 * time.Millisecond

func setLockTimeout(d time.Duration) string {
	return fmt.Sprintf("SET LOCAL lock_timeout = %d", d.Milliseconds())
}

var _ reader.Judge = optionalMethods{}

// Judge implements reader.Judge.
func (x optionalMethods) Judge(ctx context.Context, fn func(reader.JudgeSession) error) error {
	called := false
	run := func(o *orderedSession) error {
		called = true
		o.proposing = true
		j := &judgeSession{orderedSession: o}
		if err := fn(j); err != nil {
			return err
		}
		if !o.placesChanged {
			o.nextPlaces = &placesCache{o.catalog, o.marks, o.known}
		}
		return j.putTokens()
	}
	err := x.w.transactOrderedOnce(ctx, run)
	if errors.Is(err, errAltered) && !called {
		err = x.w.transactOrderedOnce(ctx, run)
	}
	return err
}

// judgeSession implements reader.JudgeSession.
type judgeSession struct {
	*orderedSession
	// tokens and partitions are those of the proposals that are kept, followed by that of the open one.
	tokens     [][]byte
	partitions []int32
	// cascadedBefore is the session's count of cascades without the open proposal.
	cascadedBefore map[*layout]int64
}

func (j *judgeSession) Try(p *reader.Proposal) (*reader.Objection, error) {
	t, notePartition, err := j.transactionOfProposal(p)
	if err != nil {
		return &reader.Objection{Kind: reader.Undecided, Reason: err.Error()}, nil //nolint:nilerr // the session can go on
	}
	if err := j.makeSteps([]*transaction{t}, nil); err != nil {
		return nil, err
	}
	if _, err := j.tx.Exec(j.ctx, "SAVEPOINT proposal; "+setLockTimeout(proposalLockTimeout)); err != nil {
		return nil, err
	}
	j.tokens, j.partitions, j.cascadedBefore = append(j.tokens, p.Token), append(j.partitions, int32(notePartition)), maps.Clone(j.cascaded)
	tables := len(j.migrations)
	objection, err := j.writeProposal(t)
	if err == nil && len(j.migrations) > tables { // its locks keep DDL out from now on
		err = j.checkMigrations()
	}
	switch {
	case sqlStateOf(err) == lockNotAvailable:
		objection = &reader.Objection{Kind: reader.Locked, Reason: "another session of the database has locked a row or a table that it needs"}
	case err != nil:
		return nil, err
	case objection == nil:
		return nil, nil
	}
	return objection, j.Undo()
}

func (j *judgeSession) Keep() error {
	_, err := j.tx.Exec(j.ctx, "RELEASE SAVEPOINT proposal; "+setLockTimeout(lockTimeout))
	return err
}

func (j *judgeSession) Undo() error {
	last := len(j.tokens) - 1
	j.tokens, j.partitions, j.cascaded = j.tokens[:last], j.partitions[:last], j.cascadedBefore
	_, err := j.tx.Exec(j.ctx, "ROLLBACK TO SAVEPOINT proposal; RELEASE SAVEPOINT proposal")
	return err
}

func (j *judgeSession) putTokens() error {
	if len(j.tokens) == 0 {
		return nil
	}
	_, err := j.tx.Exec(j.ctx, fmt.Sprintf(putKeptStatement, j.sql.schema, j.sql.sink), j.partitions, j.tokens)
	return err
}

// transactionOfProposal returns the changes that the grid would make, and the partition of the one with the token. Their seqs are
// not known yet, so each gets the lowest that it can have.
func (o *orderedSession) transactionOfProposal(p *reader.Proposal) (t *transaction, notePartition space.PartitionID, _ error) {
	t = new(transaction)
	for i := range p.Writes {
		w := &p.Writes[i]
		at, _, ok := order.ReadPlace(w.Place)
		def := o.w.cfg.Definition(w.Space)
		if !ok || o.marks[w.Partition] == nil || def == nil || o.mapped[def.Name] == nil {
			return nil, 0, fmt.Errorf("the sink does not write space %d in partition %d", w.Space, w.Partition)
		}
		c := &space.Change{
			Op: space.Updated, Seq: o.marks[w.Partition].seq + 1, Space: w.Space, Key: w.Key, Kind: space.KindFields,
			Value: w.After, Before: w.Before, Previous: w.Version, Extra: (&order.Mark{Place: at}).AppendField(nil),
		}
		switch {
		case w.After == nil:
			c.Op, c.Cause = space.Removed, space.Deleted
		case w.Before == nil:
			c.Op = space.Written
		}
		if t.items = append(t.items, item{w.Partition, c}); at.Note.Proposal() != nil {
			notePartition = w.Partition
		}
	}
	return t, notePartition, nil
}

// writeProposal is writeOrReject for one transaction, except that a refusal leaves neither a dead letter nor a rejection.
func (o *orderedSession) writeProposal(t *transaction) (_ *reader.Objection, err error) {
	txns := []*transaction{t}
	var shared *sharedBatch
	if o.w.sharesRows() {
		if shared, err = o.lockShared(txns); err != nil {
			return nil, err
		}
		if objection := shared.objectionTo(t, o); objection != nil {
			return objection, nil
		}
	}
	if o.held.touches(t) {
		return &reader.Objection{Kind: reader.Undecided, Reason: "it writes a row that has a dead letter"}, nil
	}
	if err = o.announce(txns); err == nil {
		err = o.writeAlone(t.steps)
	}
	switch {
	case o.needsNewTransaction(err):
		return &reader.Objection{Kind: reader.NotFirst}, nil
	case refusal(err):
		objection, why := objectionOf(err), err
		if err = nil; objection.Kind == reader.Refused && objection.Constraint.Name == "" {
			objection.Constraint.Name, err = o.blame(t, why)
		}
		return objection, err
	case err == nil && shared != nil:
		err = o.recordRows(shared, txns)
	}
	return nil, err
}

// objectionTo compares a proposal with the locked rows of shared tables. An entry that differs from its row is about to get
// that, so the transaction can run again. A row without an entry may never get one.
func (b *sharedBatch) objectionTo(t *transaction, o *orderedSession) *reader.Objection {
	b.before.judge(b.txns, o.migratingColumns)
	for i := range t.all {
		switch s, r := &t.all[i], b.before[t.all[i].row()]; {
		case r.follows(s):
			return &reader.Objection{Kind: reader.Outdated, Reason: "an earlier transaction that wrote one of its entries was rejected"}
		case t.conflict != nil && s.kind == stepCreate && r.values != nil && s.change.Op == space.Written:
			return objectionOf(&stepError{s, 1, errRowExists})
		}
	}
	if t.conflict != nil {
		return &reader.Objection{Kind: reader.Outdated, Reason: t.conflict.Error()}
	}
	return nil
}

// objectionOf returns a refusal in the terms of the grid's own constraints.
func objectionOf(why error) *reader.Objection {
	if _, cascades := errors.AsType[*cascadeError](why); cascades {
		return &reader.Objection{Kind: reader.Undecided, Reason: why.Error()}
	}
	x := &reader.Objection{Kind: reader.Refused, Reason: withoutLetterAdvice(reasonOf(why)), Constraint: reader.Violation{Kind: space.Check}}
	if s := stepOf(why); s != nil && s.ofExistingTable() {
		x.Constraint.Space = s.layout.existing.mapping.Space
	}
	if f, ok := errors.AsType[*fault](why); ok {
		x.Constraint.Name = f.column
	}
	if errors.Is(why, errRowExists) || errors.Is(why, errOtherSpelling) {
		x.Reason, x.Constraint.Kind, x.Constraint.Name = "the table has a row with that key", space.Unique, "primary key"
	}
	if pg, ok := errors.AsType[*pgconn.PgError](why); ok {
		x.Reason = fmt.Sprintf("%s (SQLSTATE %s)", pg.Message, pg.Code)
		x.Constraint.Kind, x.Constraint.Name = constraintKindOf(pg.Code), cmp.Or(pg.ConstraintName, pg.ColumnName)
	}
	return x
}

// lockNotAvailable is the SQLSTATE after a lock timeout.
const lockNotAvailable = "55P03"

func sqlStateOf(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.Code
	}
	return ""
}

func constraintKindOf(sqlState string) space.ConstraintKind {
	switch sqlState {
	case "23505":
		return space.Unique
	case "23P01":
		return space.Exclusion
	case "23503", "23001":
		return space.ForeignKey
	case "23502":
		return space.NotNull
	case "22001":
		return space.MaxLength
	}
	return space.Check
}

// findKept marks the transactions of a batch that were written as proposals.
func (o *orderedSession) findKept(txns []*transaction) error {
	if o.w.cfg.Where == nil { // only a reader's sink has that
		return nil
	}
	var tokens [][]byte
	var proposed []*transaction
	for _, t := range txns {
		for _, x := range t.items {
			if token := order.NoteOf(x.change.Extra).Proposal(); token != nil {
				tokens, proposed = append(tokens, token), append(proposed, t)
			}
		}
	}
	if tokens == nil {
		return nil
	}
	var found [][]byte
	if err := o.tx.QueryRow(o.ctx, fmt.Sprintf(findKeptStatement, o.sql.schema, o.sql.sink), tokens).Scan(&found); err != nil {
		return fmt.Errorf("postgres: find the transactions that are written already: %w", err)
	}
	for i, t := range proposed {
		if slices.ContainsFunc(found, func(token []byte) bool { return slices.Equal(token, tokens[i]) }) {
			t.keptAs = tokens[i]
		}
	}
	return nil
}

// passKept takes the place of writing transactions that findKept has marked.
func (o *orderedSession) passKept(txns []*transaction) error {
	tokens := make([][]byte, len(txns))
	for i, t := range txns {
		tokens[i], t.awaited = t.keptAs, awaitedIn(t.items)
	}
	if _, err := o.tx.Exec(o.ctx, fmt.Sprintf(dropKeptStatement, o.sql.schema, o.sql.sink), tokens); err != nil {
		return fmt.Errorf("postgres: pass the transactions that are written already: %w", err)
	}
	o.settled += len(txns)
	return o.recordVerdicts(txns)
}
