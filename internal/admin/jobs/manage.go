package jobs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

const (
	// deadPage is how many dead jobs of a partition are read at a time.
	deadPage = 256
	// maxConcurrent limits the partitions whose dead jobs are processed concurrently.
	maxConcurrent = 64
)

// Outcome says what a request for all dead jobs has done.
type Outcome struct {
	Done int `json:"done"`
	// Left counts the dead jobs that stay, because the queue has a job with the same key or because they
	// are not in memory.
	Left int `json:"left"`
}

// Cancel removes a job that is ready or waiting. It returns grid.ErrClaimed if the job is running, and
// grid.ErrNotFound if there is none.
func (q *Queue) Cancel(ctx context.Context, key []byte) error {
	_, err := q.atomically(ctx, q.op(space.OpWake, key), q.op(space.OpTake, key))
	return q.explain(key, "job", err)
}

// Reschedule makes a job that is ready or waiting due at a time, which may be in the past. It keeps the
// job's attempts, and fails as Cancel does.
//
// A delay lasts an hour at most, and ends at a cold start. The time is therefore also written into the
// entry, and a unit's worker that gets the job too early delays it again. One that waits for the tables goes on doing so.
func (q *Queue) Reschedule(ctx context.Context, key []byte, at time.Time) error {
	if at.Year() <= 9999 {
		if found, err := q.onUnstored(ctx, key, func(job *jobstate.Found) ([]space.Op, error) { return job.Reschedule(at) }); found || err != nil {
			return q.explain(key, "job", err)
		}
	}
	delay, ops := at.Sub(q.g.Wall()), []space.Op{q.op(space.OpWake, key)}
	mark := space.Mutation{Code: space.MutUnset, Field: jobstate.DueField}
	if delay > 0 {
		mark.Code, mark.Arg = space.MutSet, msgp.AppendTime(nil, at)
	}
	switch {
	case at.Year() > 9999:
		return invalid(fmt.Sprintf("%v is after the year 9999", at), "")
	case jobstate.HasTimers(&q.def):
		return q.moveTimer(ctx, key, at)
	case q.def.Shape == space.ShapeFields:
		ops = append(ops, q.op(space.OpChange, key, mark))
	case delay > space.MaxClaimLease:
		return invalid(fmt.Sprintf("a job of space %q can wait for an hour at most", q.def.Name), "only a space of the shape fields can record a later time")
	}
	if delay <= 0 {
		_, err := q.atomically(ctx, ops...)
		return q.explain(key, "job", err)
	}
	claimed, err := q.atomically(ctx, append(ops, q.op(space.OpClaim, key))...)
	if err != nil {
		return q.explain(key, "job", err)
	}
	return q.g.Nack(ctx, q.def.Name, key, claimed.Entries[0].Token, grid.NackOptions{Delay: min(delay, space.MaxClaimLease), Uncounted: true})
}

// Retry moves a dead job to the end of the queue, with all its attempts and without its failure. It
// returns grid.ErrExists if the queue has a job with the same key.
func (q *Queue) Retry(ctx context.Context, key []byte) error {
	return q.explain(key, "dead job", q.onDead(ctx, key, q.revive))
}

// Discard removes a dead job.
func (q *Queue) Discard(ctx context.Context, key []byte) error {
	return q.explain(key, "dead job", q.onDead(ctx, key, q.discard))
}

// onDead reads a dead job and calls do, again if the job has changed in between.
func (q *Queue) onDead(ctx context.Context, key []byte, do func(context.Context, *space.Entry) error) error {
	for {
		dead, err := q.atomically(ctx, q.deadOp(space.OpRead, key))
		if err == nil {
			err = do(ctx, &dead.Entries[0])
		}
		if !errors.Is(err, grid.ErrConflict) {
			return err
		}
	}
}

// RetryAll is Retry for the jobs that are dead when it starts. Those of a partition keep their order.
// After an error the outcome counts what has been done, and the call can be repeated.
func (q *Queue) RetryAll(ctx context.Context) (Outcome, error) { return q.eachDead(ctx, q.revive) }

// DiscardAll is Discard for all dead jobs, in the manner of RetryAll.
func (q *Queue) DiscardAll(ctx context.Context) (Outcome, error) {
	return q.eachDead(ctx, q.discard)
}

func (q *Queue) discard(ctx context.Context, e *space.Entry) error {
	return q.withNotice(ctx, e, q.takeDead(e))
}

func (q *Queue) revive(ctx context.Context, e *space.Entry) (err error) {
	write := space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: q.def.ID, Key: space.OriginalKey(e.Key), Kind: e.Kind, Value: e.Value}
	if e.Kind == space.KindFields {
		write.Value = jobstate.Strip(e.Value)
	}
	if jobstate.HasTimers(&q.def) {
		if write.Value, err = jobstate.WithTimerDue(write.Value, q.g.Wall()); err != nil {
			return err
		}
	}
	err = q.withNotice(ctx, e, q.takeDead(e), write)
	if errors.Is(err, grid.ErrExists) || errors.Is(err, grid.ErrClaimed) {
		return &space.Error{
			Code: space.CodeExists, Detail: fmt.Sprintf("queue %q has another job %q, so the dead one stays", q.def.Name, write.Key),
			Hint: "retry when that job is done, or cancel one of the two",
		}
	}
	return err
}

func (q *Queue) eachDead(ctx context.Context, do func(context.Context, *space.Entry) error) (Outcome, error) {
	if q.SharesDeadLetters() {
		return Outcome{}, invalid(fmt.Sprintf("queue %q shares its dead-letter space with another queue", q.def.Name), "nothing was changed; name the jobs by key")
	}
	parts := q.parts(Selection{State: Dead})
	if err := q.read(ctx, parts, nil); err != nil {
		return Outcome{}, err
	}
	var done, left atomic.Int64
	var all errgroup.Group
	all.SetLimit(maxConcurrent)
	for _, p := range parts {
		all.Go(func() error {
			o, err := q.eachDeadIn(ctx, p.partition, p.result.Count, do)
			done.Add(int64(o.Done))
			left.Add(int64(o.Left))
			return err
		})
	}
	err := all.Wait()
	return Outcome{int(done.Load()), int(left.Load())}, err
}

// eachDeadIn visits the oldest count dead jobs of a partition. The count keeps it from chasing jobs that
// die again at once.
func (q *Queue) eachDeadIn(ctx context.Context, p space.PartitionID, count int, do func(context.Context, *space.Entry) error) (o Outcome, _ error) {
	for from := uint64(0); count > 0; {
		b := q.g.NewBatch()
		b.DoIn(p, space.Op{Code: space.OpReadJobs, Space: q.def.DeadLetter, Match: space.Seq(from), Limit: min(count, deadPage)})
		if err := q.g.Run(ctx, b); err != nil {
			return o, err
		}
		page, err := b.Result(0)
		if err != nil || len(page.Entries) == 0 {
			o.Left = max(o.Left, page.Count)
			return o, err
		}
		for i := range page.Entries {
			err := do(ctx, &page.Entries[i])
			if errors.Is(err, grid.ErrConflict) && q.notices != 0 { // it may just have been announced
				err = q.onDead(ctx, page.Entries[i].Key, do)
			}
			switch {
			case err == nil:
				o.Done++
			case errors.Is(err, grid.ErrExists), errors.Is(err, grid.ErrConflict):
				o.Left++
			case !errors.Is(err, grid.ErrNotFound): // otherwise a concurrent request has taken it
				return o, err
			}
			from, count = page.Entries[i].Order+1, count-1
		}
	}
	return o, nil
}

func (q *Queue) op(code space.OpCode, key []byte, mutations ...space.Mutation) space.Op {
	return space.Op{Code: code, Space: q.def.ID, Key: key, Mutations: mutations}
}

func (q *Queue) deadOp(code space.OpCode, key []byte) space.Op {
	return space.Op{Code: code, Space: q.def.DeadLetter, Key: key}
}

func (q *Queue) takeDead(e *space.Entry) space.Op {
	take := q.deadOp(space.OpTake, e.Key)
	take.Match = e.Version
	return take
}

// atomically runs operations on one key as one command. It returns the result of the last, or the
// error of the one that failed.
func (q *Queue) atomically(ctx context.Context, ops ...space.Op) (last space.Result, err error) {
	if ops[0].Space == 0 { // the queue has no dead-letter space
		return last, grid.ErrNotFound
	}
	b := q.g.NewAtomicBatch()
	for _, op := range ops {
		b.Do(op)
	}
	if err := q.g.Run(ctx, b); err != nil {
		return last, err
	}
	for i := range ops {
		if last, err = b.Result(i); err != nil && !errors.Is(err, space.ErrAborted) {
			break
		}
	}
	return last, err
}

// explain adds the job and the way out to the errors that an operator can expect.
func (q *Queue) explain(key []byte, what string, err error) error {
	switch {
	case errors.Is(err, grid.ErrNotFound):
		return &space.Error{
			Code: space.CodeNotFound, Detail: fmt.Sprintf("queue %q has no %s %q", q.def.Name, what, key), Hint: "spacegrid jobs list shows the keys and states",
		}
	case errors.Is(err, grid.ErrClaimed):
		return &space.Error{
			Code: space.CodeClaimed, Detail: fmt.Sprintf("%s %q of queue %q is running", what, key, q.def.Name), Hint: "nothing was changed; try again when the attempt has ended",
		}
	}
	return err
}

// Bury moves a claimed job to the dead-letter space at once, with a new value. If an earlier dead job has its
// key, it gets a [space.DeadLetterKey]. If that fails, the claim remains.
func (q *Queue) Bury(ctx context.Context, c *grid.Claim, value []byte) error {
	ack := q.op(space.OpAck, c.Entry.Key)
	ack.Token = c.Token
	write := space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: q.def.DeadLetter, Key: c.Entry.Key, Kind: c.Entry.Kind, Value: value}
	_, err := q.atomically(ctx, ack, write)
	if errors.Is(err, grid.ErrExists) || errors.Is(err, grid.ErrClaimed) {
		write.Key = space.DeadLetterKey(c.Entry.Key, c.Entry.Version)
		_, err = q.atomically(ctx, ack, write)
	}
	return err
}
