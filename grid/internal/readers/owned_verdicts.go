package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// The host carries out the sink's verdicts on transactions that jobs wait for. It wakes or removes each job in one command,
// which is conditional on the version that has the transaction's seal, and only then removes the verdict. A woken job has no
// seal, so a verdict that is found again, by this host or by another, does nothing.

const (
	// verdictPage is how many verdicts are read at a time.
	verdictPage = 1024
	// verdictPoll is the pause between two looks for verdicts, until there has been none for verdictsBusy. From then on the host
	// looks once a second, and only if the database has changed.
	verdictPoll  = 50 * time.Millisecond
	verdictsBusy = 2 * time.Second
	// verdictPatience is how long a wait for the reader goes on for verdicts that cannot be carried out yet.
	verdictPatience = 10 * time.Second
)

// carryOutAll goes through the verdicts once. It returns how many it has found, and those that have to be tried again.
func (b *outbox) carryOutAll(ctx context.Context, db *database) (found int, left []source.Verdict, err error) {
	keeper, ok := db.Source.(source.VerdictKeeper)
	if !ok || !b.takesVerdicts() {
		return 0, nil, nil
	}
	for after := []byte(nil); ; {
		page, err := keeper.Verdicts(ctx, after, verdictPage)
		if found += len(page); err != nil || len(page) == 0 {
			return found, left, err
		}
		after = page[len(page)-1].Token
		later, err := b.carryOut(ctx, db, keeper, page)
		if left = append(left, later...); err != nil || len(page) < verdictPage {
			return found, left, err
		}
	}
}

// takesVerdicts reports whether a job may wait for the reader's sink.
func (b *outbox) takesVerdicts() bool {
	return b.reader.Sink != 0 && b.router.State().Level >= space.LevelIndexChecks
}

// finishVerdicts blocks until the verdicts that the sink has given so far are carried out.
func (b *outbox) finishVerdicts(ctx context.Context, db *database) (found int, err error) {
	found, left, err := b.carryOutAll(ctx, db)
	for began := time.Now(); len(left) > 0 && err == nil; {
		if time.Since(began) > verdictPatience || !backoff.Pause(ctx, verdictPoll) {
			return found, fmt.Errorf("%d verdicts of the sink cannot be carried out yet", len(left))
		}
		left, err = b.carryOut(ctx, db, db.Source.(source.VerdictKeeper), left)
	}
	return found, err
}

// carryOut wakes or removes the jobs of verdicts, and forgets those. It returns the ones that have to be tried again.
func (b *outbox) carryOut(ctx context.Context, db *database, keeper source.VerdictKeeper, verdicts []source.Verdict) (left []source.Verdict, err error) {
	if db.shares() {
		verdicts, left = b.final(ctx, verdicts)
	}
	unsettled, err := b.settleJobs(ctx, verdicts)
	var done [][]byte
	for i := range verdicts {
		if unsettled[i] {
			left = append(left, verdicts[i])
		} else {
			done = append(done, verdicts[i].Token)
		}
	}
	if len(done) > 0 {
		err = errors.Join(err, keeper.ForgetVerdicts(ctx, done))
	}
	return left, err
}

// final splits verdicts by whether their partitions have replicated that the sink has passed them. If the database loses
// one of the others in a failover, the sink judges its transaction again, and may then decide otherwise. A database that has
// lost more stops the sink instead.
func (b *outbox) final(ctx context.Context, verdicts []source.Verdict) (final, early []source.Verdict) {
	watermarks := b.replicatedWatermarks(ctx, verdicts)
	for _, v := range verdicts {
		if v.Seq <= watermarks[v.Partition] || len(v.Jobs) == 0 {
			final = append(final, v)
		} else {
			early = append(early, v)
		}
	}
	return final, early
}

// replicatedWatermarks returns those of the sink for the partitions of verdicts. It asks other members for the partitions
// that this one does not have, and leaves out any that nobody answers for.
func (b *outbox) replicatedWatermarks(ctx context.Context, verdicts []source.Verdict) map[space.PartitionID]space.Seq {
	q := Request{Do: DoWatermarks, Reader: b.reader.Name}
	for i := range verdicts {
		q.Partitions = append(q.Partitions, verdicts[i].Partition)
	}
	slices.Sort(q.Partitions)
	q.Partitions = slices.Compact(q.Partitions)
	all, _ := b.watermarks(ctx, &q) // a reader that is gone has none
	members := b.router.State().Members
	for i := range members {
		q.Partitions = slices.DeleteFunc(q.Partitions, func(p space.PartitionID) bool { return all[p] != 0 })
		if len(q.Partitions) > 0 && members[i].State != cluster.Lost && members[i].ID != b.Node.Name() {
			maps.Copy(all, b.askWatermarks(ctx, members[i].ID, &q))
		}
	}
	return all
}

// askWatermarks returns a member's answer, or nil if it gives none.
func (b *outbox) askWatermarks(ctx context.Context, member cluster.MemberID, q *Request) (watermarks map[space.PartitionID]space.Seq) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := json.Marshal(q)
	if err != nil {
		return nil
	}
	svc, err := b.router.Member(ctx, member)
	if err != nil {
		return nil
	}
	if answer, err := svc.Operate(ctx, request); err != nil || json.Unmarshal(answer, &watermarks) != nil {
		return nil
	}
	return watermarks
}

// watermarks answers DoWatermarks.
func (m *Manager) watermarks(ctx context.Context, q *Request) (map[space.PartitionID]space.Seq, error) {
	all := map[space.PartitionID]space.Seq{}
	reader, err := m.named(q.Reader)
	if err != nil {
		return all, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for _, p := range q.Partitions[:min(len(q.Partitions), len(m.router.State().Table))] {
		if seq, err := m.Node.Watermark(ctx, p, reader.Sink); err == nil {
			all[p] = seq
		}
	}
	return all, nil
}

// waitingJob is one job of a verdict.
type waitingJob struct {
	verdict int
	queue   *space.Definition
	key     []byte
	call    *cluster.Call
}

// settleJobs wakes or removes the jobs that wait for verdicts. It reports for each verdict whether one of them may still wait.
func (b *outbox) settleJobs(ctx context.Context, verdicts []source.Verdict) (unsettled []bool, failure error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	unsettled = make([]bool, len(verdicts))
	jobs, err := b.jobsOf(ctx, verdicts)
	if err != nil {
		return slices.Repeat([]bool{true}, len(verdicts)), err
	}
	// run keeps the jobs whose commands have succeeded. Contention only puts a verdict off.
	run := func() {
		calls := make([]*cluster.Call, len(jobs))
		for i := range jobs {
			calls[i] = jobs[i].call
		}
		if len(calls) > 0 {
			b.router.Do(ctx, calls)
		}
		jobs = slices.DeleteFunc(jobs, func(j *waitingJob) bool {
			err := errorOf(j.call)
			if unsettled[j.verdict] = unsettled[j.verdict] || err != nil; err != nil && !contended(err) {
				failure = fmt.Errorf("job %q of queue %s: %w", j.key, j.queue.Name, err)
			}
			return err != nil
		})
	}
	run()
	jobs = slices.DeleteFunc(jobs, func(j *waitingJob) bool {
		ops, later := decide(&verdicts[j.verdict], jobstate.FoundIn(j.queue.ID, j.call.Reply.Results), b.Grid.Wall())
		unsettled[j.verdict], j.call = unsettled[j.verdict] || later, &cluster.Call{Partition: j.call.Partition, Ops: ops}
		return ops == nil
	})
	run()
	for _, j := range jobs {
		if !verdicts[j.verdict].Stored && b.lines.allow() {
			b.log.Warn("a job is removed without having run, because the tables have refused its transaction", "queue", j.queue.Name, "key", string(j.key))
		}
	}
	return unsettled, failure
}

// jobsOf returns the jobs of verdicts, each with the command that reads it. A queue that has been dropped has none.
func (b *outbox) jobsOf(ctx context.Context, verdicts []source.Verdict) (jobs []*waitingJob, _ error) {
	state, agreed := b.router.State(), false
	for i := range verdicts {
		for _, job := range verdicts[i].Jobs {
			if space.ID(job.Space) > state.LastSpace && !agreed {
				if err := b.router.Agree(ctx); err != nil {
					return nil, err
				}
				state, agreed = b.router.State(), true
			}
			if queue, ok := state.SpaceByID(space.ID(job.Space)); ok && validKey(job.Key) {
				call := &cluster.Call{Partition: queue.PartitionOf(job.Key, len(state.Table)), Ops: jobstate.Find(queue.ID, job.Key)}
				jobs = append(jobs, &waitingJob{i, queue, job.Key, call})
			}
		}
	}
	return jobs, nil
}

// decide returns the command that carries out a verdict on a job, which may be nil. There is none unless the job still waits for
// that transaction. later says that a worker holds it, which will delay it again.
func decide(v *source.Verdict, job *jobstate.Found, now time.Time) (ops []space.Op, later bool) {
	switch {
	case !job.Awaits().Has(v.Token):
		return nil, false
	case job.State == space.JobRunning:
		return nil, true
	case !v.Stored:
		return job.Drop(), false
	}
	ops, err := job.Release(now)
	if err != nil { // no stored value is malformed
		return nil, false
	}
	return ops, false
}

// errorOf returns the error of a command.
func errorOf(c *cluster.Call) error {
	if c.Err != nil {
		return c.Err
	}
	return c.Reply.Err()
}

func contended(err error) bool {
	return errors.Is(err, space.ErrConflict) || errors.Is(err, space.ErrLocked) || errors.Is(err, space.CodeClaimed.Err())
}
