package readers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// handedLease is how long the grid remembers that it has made the job of a rejected transaction. The host removes the
// database's record at once, so this only has to outlast an outage that begins in between.
const handedLease = 7 * 24 * time.Hour

// outbox carries out what the sink has left for the grid, as the idempotent consumer of a transactional outbox: its verdicts on
// transactions that jobs wait for, and the transactions that it has rejected. Those become jobs. One command writes a job and
// inserts a marker with its name, so a job is made once, even if it is done and gone before a new host finds its record again.
type outbox struct {
	*run
	wake       chan struct{} // capacity 1
	report     atomic.Pointer[outboxReport]
	rejections rejectionCounts
	lines      lineBudget

	// These belong to the goroutine of loop. verdictAt is when it has last found a verdict, and drained says that no table is
	// shared, and that the rejections of earlier settings have been handed over.
	emptiedAt lastStamp
	verdictAt time.Time
	drained   bool
}

// outboxReport is what an outbox has done. It is immutable.
type outboxReport struct {
	round   uint64 // the last request of a wait for the reader
	trouble string
	waiting map[string]int // by the space of a shared table: the jobs that no function has taken, up to pageEntries
}

func (b *outbox) lastReport() outboxReport {
	if report := b.report.Load(); report != nil {
		return *report
	}
	return outboxReport{}
}

// loop runs until ctx ends.
func (b *outbox) loop(ctx context.Context, reported chan struct{}) {
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	for failed := false; ; {
		woken, running := b.await(ctx, ticker.C)
		if !running {
			return
		}
		db := b.db.Load()
		if db == nil || b.router.State().Level < space.LevelSharedTables {
			continue
		}
		report := outboxReport{round: b.progress.rounds().Asked}
		err := b.empty(ctx, db, woken || report.round != b.lastReport().round)
		if err == nil {
			report.waiting, err = b.countWaiting(ctx, db.tables)
		}
		if err != nil {
			report.trouble = "jobs may be waiting for what the sink has written or rejected: " + err.Error()
		}
		if err == nil || failed { // one broken connection does not end a wait
			if old := b.report.Swap(&report); old == nil || old.round != report.round {
				wake.Signal(reported)
			}
		}
		failed = err != nil
	}
}

// await blocks until the next tick, a signal or the end of ctx. Meanwhile it polls for verdicts, if there have just been some.
func (b *outbox) await(ctx context.Context, tick <-chan time.Time) (woken, running bool) {
	for {
		var poll <-chan time.Time
		if time.Since(b.verdictAt) < verdictsBusy {
			poll = time.After(verdictPoll)
		}
		select {
		case <-ctx.Done():
			return false, false
		case <-tick:
			return false, true
		case <-b.wake:
			return true, true
		case <-poll:
		}
		if found, _, err := b.carryOutAll(ctx, b.db.Load()); err != nil {
			b.verdictAt, b.emptiedAt = time.Time{}, lastStamp{} // the next tick reports it
		} else if found > 0 {
			b.verdictAt = time.Now()
		}
	}
}

// empty carries out the sink's records, if the database has changed. If a wait has asked for it, none of those so far is put off.
func (b *outbox) empty(ctx context.Context, db *database, asked bool) (err error) {
	if b.drained && !b.takesVerdicts() {
		return nil
	}
	stamp := db.stamps(ctx).Rows
	if !asked && b.emptiedAt.covers(stamp) {
		return nil
	}
	var found int
	var left []source.Verdict
	if asked {
		found, err = b.finishVerdicts(ctx, db)
	} else {
		found, left, err = b.carryOutAll(ctx, db)
	}
	if found > 0 && err == nil {
		b.verdictAt = time.Now()
	}
	if records, ok := db.Source.(source.Sharer); ok && !b.drained {
		failure := b.handOverAll(ctx, records)
		b.drained, err = failure == nil && !db.shares(), cmp.Or(err, failure)
	}
	b.emptiedAt.record(stamp, err == nil && len(left) == 0)
	return err
}

func (b *outbox) handOverAll(ctx context.Context, records source.Sharer) error {
	for {
		all, err := records.Rejections(ctx)
		if err != nil || len(all) == 0 {
			return err
		}
		done, err := b.handOver(ctx, all)
		if len(done) > 0 {
			err = errors.Join(err, records.ForgetRejections(ctx, done))
		}
		if err != nil {
			return err
		}
	}
}

// handOver makes jobs, and returns the names of those that exist or have existed.
func (b *outbox) handOver(ctx context.Context, all []source.Rejection) (done []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	state, ok := b.router.State().Space(source.StateSpace)
	if !ok {
		return nil, cluster.ErrUnavailable
	}
	jobs := decodeJobs(all)
	if err := b.undoAnswers(ctx, jobs); err != nil {
		return nil, err
	}
	positions := newPositions(len(b.router.State().Table))
	calls := make([]*cluster.Call, len(all))
	for i, r := range all {
		queue, err := b.queueOf(ctx, r.Space)
		if err != nil {
			return nil, err
		}
		p := queue.PartitionOf([]byte(r.ID), len(positions))
		marker := fmt.Appendf(nil, "%srejected/%d/%s", positions[p].tag, queue.ID, r.ID)
		calls[i] = &cluster.Call{Partition: p, Ops: []space.Op{
			{Code: space.OpPutRow, Mode: space.ModeInsert, Space: state.ID, Kind: space.KindBytes, Key: marker, Value: []byte{0}, Lease: handedLease},
			{Code: space.OpWrite, Space: queue.ID, Kind: space.KindFields, Key: []byte(r.ID), Value: r.Job, Lease: space.Forever},
		}}
	}
	b.router.Do(ctx, slices.Clone(calls))
	for i, c := range calls {
		c.Err = errorOf(c)
		if c.Err == nil {
			b.announce(&all[i], jobs[i])
		}
		if c.Err == nil || errors.Is(c.Err, space.ErrConflict) {
			done = append(done, all[i].ID)
		} else {
			err = fmt.Errorf("write to space %s: %w", rejected.Queue(all[i].Space).Name, c.Err)
		}
	}
	return done, err
}

// queueOf returns the queue of a shared table's space, and creates it if it is missing.
func (b *outbox) queueOf(ctx context.Context, name string) (*space.Definition, error) {
	want := rejected.Queue(name)
	if def, ok := b.router.State().Space(want.Name); ok {
		return def, nil
	}
	_, err := b.router.Control(ctx, &control.CreateSpace{Definition: want})
	if def, ok := b.router.State().Space(want.Name); ok {
		return def, nil
	}
	return nil, fmt.Errorf("create space %s: %w", want.Name, errors.Join(err, cluster.ErrUnavailable))
}

// countWaiting counts the jobs in the queues that no function has ever been deployed for. A unit limits the attempts of the
// others, whose backlog is that of any queue.
func (b *outbox) countWaiting(ctx context.Context, tables []source.Table) (map[string]int, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	waiting := map[string]int{}
	for _, t := range tables {
		if !t.Shared {
			continue
		}
		queue, err := b.queueOf(ctx, t.Space)
		if err != nil {
			return nil, err
		}
		if queue.MaxAttempts > 0 {
			continue
		}
		err = scan(ctx, b.router, queue.ID, nil, func(entries []space.Entry) error {
			if waiting[t.Space] = min(waiting[t.Space]+len(entries), pageEntries); waiting[t.Space] == pageEntries {
				return errSampled
			}
			return nil
		})
		if err != nil && !errors.Is(err, errSampled) {
			return nil, err
		}
	}
	return waiting, nil
}
