package grid

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// A job can wait until its transaction is in the tables, as in a transactional outbox. It is written as a delayed entry with the
// hash of a token, and one write to a table carries the token to the sink. The sink commits its verdict together with the rows, and
// the reader's host then wakes the job or removes it: see docs/internals/readers.md.

const (
	// storedFeature names WriteAfterStored in errors.
	storedFeature = "a job that waits for the tables"
	tokenBytes    = 16
)

// WriteAfterStored adds a job to a queue that runs only once the transaction is in the tables of the database. Use it for
// an effect that must not happen for a row that the database refuses, such as a payment.
//
// If the database rejects the transaction, or an operator drops its dead letter, the job is removed and never runs. It waits
// while the database is away, and while the transaction is a dead letter. It covers the rows that this transaction writes,
// so [Tx.Touch] an order that an earlier one has made. In a grid whose tables are ordinary spaces, it is ready at once.
//
// It returns ErrExists if the queue has a ready job with the key, and the commit fails with ErrClaimed for one that runs or
// waits. The transaction fails with ErrInvalid unless it writes tables of exactly one reader, and with ErrTooLarge if the keys
// of such jobs exceed about 1,000 bytes. The job must have fields, and the grid must be at level 25.
func (tx *Tx) WriteAfterStored(queue string, e Entry) error {
	x, err := tx.touch(queue, e.Key)
	if err == nil {
		err = tx.checkAfterStored(x, e.Kind)
	}
	if err != nil {
		return err
	}
	switch _, err := tx.read(queue, e.Key, false); {
	case err == nil, x.job != nil && x.job.waiting != nil:
		return &space.Error{Code: space.CodeExists, Detail: fmt.Sprintf("queue %q has a job %q already", queue, e.Key), Hint: "it is unchanged; cancel it first, or use another key"}
	case !errors.Is(err, ErrNotFound):
		return err
	}
	if err := tx.Write(queue, e); err != nil {
		return err
	}
	if x.job == nil {
		x.job = &txJob{}
	}
	x.job.afterStored, tx.awaited = true, true
	return nil
}

func (tx *Tx) checkAfterStored(x *txEntry, kind space.Kind) error {
	refuse := func(problem, hint string) error {
		return &space.Error{Code: space.CodeInvalid, Detail: storedFeature + " " + problem, Hint: "the job is not written; " + hint}
	}
	switch g := tx.handle(); {
	case g == nil || tx.source.forPort():
		return refuse("needs a method or Transact", "write it there")
	case tx.source.level() < space.LevelIndexChecks && tx.source.asGrid() != nil && g.router.Agree(tx.ctx) != nil:
		return tx.failed(fmt.Errorf("%w: the level of the grid is not known", ErrUnavailable))
	case tx.source.level() < space.LevelIndexChecks:
		return refuse(fmt.Sprintf("needs a grid at level %d", space.LevelIndexChecks), "upgrade all members, then run spacegrid upgrade finish")
	case kind != Fields:
		return refuse("must have fields", "write a struct or a map")
	case x.table || g.host.StandIns().UnitOf(x.def.Name) != "":
		return refuse(fmt.Sprintf("cannot be in space %q, which is a table itself", x.def.Name), "use an ordinary space as the queue")
	}
	return nil
}

// WriteAfterStored adds a job that runs only once the transaction is in the tables: see [Tx.WriteAfterStored]. The value must
// have its key.
func (v TxSpace[T]) WriteAfterStored(job T) error { return v.s.core().in(v.tx).writeAfterStored(&job) }

func (v txSpaceCore) writeAfterStored(job any) error {
	if err := v.s.checkOpen(); err != nil {
		return err
	}
	if v.draws(job) {
		return &space.Error{Code: space.CodeInvalid, Detail: storedFeature + " needs a key", Hint: "the job is not written; name it after its order"}
	}
	current := v.s.current()
	e, err := v.s.codec.Encode(v.s.codec.KeyDefinition(&v.s.def, current), job)
	if err == nil {
		e, err = v.s.codec.Finish(current, e, nil)
	}
	if err != nil {
		return err
	}
	return v.tx.WriteAfterStored(v.s.def.Name, e)
}

// Touch writes the entry under a key unchanged, with its lease, or returns ErrNotFound. A job of [Tx.WriteAfterStored] then
// also waits for that entry's earlier writes, and runs only if the table has its row. In a shared table, SQL must not have
// changed the row either. It does not cover additions to counters, and has no effect on an entry that the transaction adds to.
func (tx *Tx) Touch(spaceName string, key []byte) error {
	e, err := tx.read(spaceName, key, false)
	if err != nil {
		return err
	}
	x, err := tx.touch(spaceName, key)
	if err != nil || x.written {
		return err
	}
	return tx.writeKeepingLease(x.def, x, e)
}

// Touch writes the entry under a key unchanged: see [Tx.Touch].
func (v TxSpace[T]) Touch(key any) error { return v.s.core().in(v.tx).touch(key) }

func (v txSpaceCore) touch(key any) error {
	k, err := v.s.key(key)
	if err != nil {
		return err
	}
	return typed.NotFoundIn(&v.s.def, k, v.tx.Touch(v.s.def.Name, k))
}

// handle returns the handle that a run belongs to, or nil for a port's run on a partition and for a part of a scatter.
func (tx *Tx) handle() *Grid {
	if s, local := tx.source.(*groupSource); local {
		return s.member
	}
	if s := tx.source.asGrid(); s != nil {
		return s.g
	}
	return nil
}

// changes reports whether the commit makes a change of the entry that has a place.
func (x *txEntry) changes() bool { return x.written && (x.stored || x.left() != nil) }

// sealJobs follows the transaction's function. It makes the jobs of WriteAfterStored wait, and names them to the sink.
func (tx *Tx) sealJobs() error {
	g := tx.handle()
	if g == nil || !tx.awaited && !g.host.StandIns().Paused.Load() {
		return nil
	}
	var jobs, rows, standIns []*txEntry
	for _, x := range tx.order {
		switch {
		case x.job != nil && x.job.afterStored && x.left() != nil:
			jobs = append(jobs, x)
		case !x.changes() || x.def == nil:
		case x.table:
			rows = append(rows, x)
		case g.host.StandIns().UnitOf(x.def.Name) != "":
			standIns = append(standIns, x)
		}
	}
	if len(rows) == 0 && len(standIns) > 0 {
		return tx.recordPending(g, standIns, jobs)
	}
	if len(jobs) == 0 {
		return nil
	}
	reader, err := readerOf(rows, jobs[0])
	if err == nil {
		rows[0].place.Note, err = tx.holdJobs(g, jobs, reader, len(rows))
	}
	return err
}

// readerOf returns the one reader whose tables have rows.
func readerOf(rows []*txEntry, job *txEntry) (string, error) {
	refusal := &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("job %q of queue %q waits for the tables, but its transaction writes ", job.entry.Key, job.def.Name)}
	if len(rows) == 0 {
		refusal.Detail, refusal.Hint = refusal.Detail+"none", "nothing was changed; change or Touch the entry that the job depends on"
		return "", refusal
	}
	reader := rows[0].def.Source.Reader
	if at := slices.IndexFunc(rows, func(x *txEntry) bool { return x.def.Source.Reader != reader }); at >= 0 {
		refusal.Detail += fmt.Sprintf("those of the readers %s and %s", reader, rows[at].def.Source.Reader)
		refusal.Hint = "nothing was changed; give the tables to one reader, or split the transaction"
		return "", refusal
	}
	return reader, nil
}

// holdJobs delays jobs until a verdict, and returns the note that asks for it.
func (tx *Tx) holdJobs(g *Grid, jobs []*txEntry, reader string, writes int) (order.Note, error) {
	awaited := order.Awaited{Token: make([]byte, tokenBytes), Writes: writes}
	rand.Read(awaited.Token)
	awaits := jobstate.Awaits{Reader: reader, Since: g.Wall(), Seal: jobstate.SealOf(awaited.Token)}
	for _, x := range jobs {
		awaits.Due = jobstate.DueOf(x.left())
		value, err := awaits.In(x.left())
		if err != nil {
			return "", err
		}
		tx.bytes += len(value) - len(x.left())
		x.job.waiting, x.job.delay = &Entry{Key: x.entry.Key, Value: value, Kind: Fields}, space.MaxClaimLease
		x.entry, x.present = Entry{Key: x.entry.Key}, false
		awaited.Jobs = append(awaited.Jobs, order.JobKey{Space: uint32(x.key.space), Key: x.entry.Key})
	}
	note, fits := order.Note("").With(&awaited)
	if !fits {
		return "", &space.Error{
			Code: space.CodeTooLarge, Detail: fmt.Sprintf("the keys of %d jobs that wait for the tables exceed %d bytes", len(jobs), order.MaxAwaitedBytes),
			Hint: "nothing was changed; write one such job, and let it write the others",
		}
	}
	tx.bytes += len(note)
	return note, tx.source.checkLimits()
}
