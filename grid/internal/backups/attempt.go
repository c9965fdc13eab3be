package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

const (
	// idleMarkEvery is the interval between marks while nothing changes.
	// With standby sites it is siteMarkEvery, because their lag is the age of the last mark.
	idleMarkEvery = time.Minute
	siteMarkEvery = 5 * time.Second
	// noSpace is an ID that no space has. A cut of it has positions and no entries, so that writers
	// copy no pages for it.
	noSpace space.ID = math.MaxUint32
	// crowdedSnapshots is the number of snapshots from which pruning counts the time in which the backup has not run.
	crowdedSnapshots = schedule.MaxSnapshots * 9 / 10
)

var errEmptyStorage = errors.New("the storage is empty, although this site has written to it " +
	"(mount its volume; if it is gone for good, run spacegrid site resume --force, remove the backup and add it again)")

// attempt writes a backup from the head of its log until the first error. One goroutine owns it. Beside that
// run the stream of changes, and one job at a time: a snapshot, an audit, or the deletion of what has been pruned.
type attempt struct {
	*run
	repository *repo.Repository
	writer     *repo.Writer
	changes    *changeStream
	running    sync.WaitGroup

	marked   repo.Mark // the last one, with the account even if that was left out
	version  uint64    // of the control state at that mark
	sweepDue bool

	spotChecked, audited time.Time

	job      chan jobResult // nil unless a job is running
	complete jobResult      // of a snapshot that is not in the catalog yet

	// switchDue brings the record of a switch that needs a mark, and switching holds it until then.
	switchDue chan dueSwitch
	switching dueSwitch
}

// jobResult is the end of a job.
type jobResult struct {
	snapshot *repo.Snapshot // nil after other jobs
	begun    time.Time
	audit    bool
	missing  string // the object that an audit has missed
	released []repo.TailID
	err      error
}

func (r *run) attempt(ctx context.Context) (err error) {
	a := &attempt{run: r, sweepDue: true, switchDue: make(chan dueSwitch)}
	defer a.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for err = a.open(ctx); err == nil; {
		if err = a.mark(ctx); err == nil && a.switching.Phase != "" {
			err, a.switching = a.endSwitch(ctx, a.switching), dueSwitch{}
		}
		if err == nil {
			err = a.startJob(ctx)
		}
		if err == nil {
			err = a.wait(ctx)
		}
	}
	if gap, ok := errors.AsType[gapError](err); ok {
		if failed := a.endSpan(ctx, gap); failed != nil {
			return failed
		}
	}
	return err
}

// open reads the head of the log, and follows the changes from there, or from now in a new span.
func (a *attempt) open(ctx context.Context) (err error) {
	if a.repository, err = a.Manager.open(a.def.To); err != nil {
		return err
	}
	head, err := a.repository.Head(ctx)
	if err == nil {
		err = a.checkOwner(a.repository, &head, &a.def, a.def.TakenFrom)
	}
	if err == nil {
		head, err = a.awaitLease(ctx, head)
	}
	if err != nil {
		return err
	}
	if head.Term > a.term {
		return &connector.SupersededError{Term: head.Term}
	}
	known := a.current().spans
	if a.def.MaxLag > 0 && head.Number == 0 { // see beginLog
		return errEmptyStorage
	}
	a.update(func(p *progress) { p.spans, p.loss = head.Spans, head.Loss })
	a.writer = a.repository.Append(head, a.router.State().Cluster.String(), a.term)
	a.writer.SetPrimary(a.primaryAfter(&head))
	a.update(func(p *progress) { p.primary = a.writer.Primary() })
	if n := len(known); n > 0 && known[n-1].Last > head.Number {
		a.noteLoss(head.Spans, "the newest log object")
	}
	if err := a.position(ctx); err != nil {
		return err
	}
	a.changes = follow(ctx, a.router, a.writer, &a.running)
	if a.def.Site != "" {
		a.running.Go(func() { a.driveSwitch(ctx) })
	}
	return nil
}

// position opens a span at the present, or checks that the grid continues the open one. A grid that was started from an older
// copy of its disks uses the numbers of stored changes again, and a stream from the log's positions would skip those.
func (a *attempt) position(ctx context.Context) error {
	c, err := a.cut(ctx)
	if err != nil {
		return err
	}
	now := c.positions
	if a.writer.Catalog().Open() == nil {
		a.writer.Begin(now)
		return nil
	}
	stored := a.writer.Positions()
	if len(stored) != len(now) {
		return errNewHistory
	}
	for p := range stored {
		if now[p].History == stored[p].History && now[p].Seq < stored[p].Seq {
			return errRolledBack
		}
	}
	return nil
}

// primaryAfter returns the site in whose name the attempt continues a log.
func (a *attempt) primaryAfter(head *repo.Head) (p repo.Primary) {
	if a.def.Site == "" {
		return p
	}
	if head.Primary.Generation == a.def.Generation {
		p = head.Primary
	}
	p.Site, p.Generation, p.MaxLag, p.Removed = a.def.Site, a.def.Generation, a.def.MaxLag, false
	return p
}

// datePrimary makes the next mark say what it covers. begun is a time before its cut.
func (a *attempt) datePrimary(begun time.Time) {
	p := a.writer.Primary()
	if p.Site == "" {
		return
	}
	if p.Level = a.router.State().Level; a.complete.snapshot != nil || a.writer.Catalog().Restorable().Open() != nil {
		p.Until = begun.UTC().Truncate(time.Millisecond)
	}
	a.writer.SetPrimary(p)
}

// gridCut is all partitions at one moment.
type gridCut struct {
	positions []space.Position
	zeros     []int64
	// wall and monotonic are the time just after it.
	wall, monotonic time.Time
}

func (a *attempt) cut(ctx context.Context) (*gridCut, error) {
	s, err := a.Snapshots.Take(ctx, noSpace)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	c := &gridCut{wall: roundUp(a.Wall()), monotonic: time.Now()}
	parts, err := s.Describe(ctx)
	for i := range parts {
		c.positions, c.zeros = append(c.positions, parts[i].Position), append(c.zeros, parts[i].Zero)
	}
	return c, err
}

// mark makes everything up to now restorable. A cut finishes the transactions that it finds committed, so
// all their parts are inside a second cut. The log must reach that one.
func (a *attempt) mark(ctx context.Context) error {
	a.version = a.router.State().Version
	asked, begun, begunWall := a.current().marksAsked, time.Now(), a.Wall()
	at, err := a.cut(ctx)
	if err != nil {
		return err
	}
	account, err := a.Account(ctx)
	if err != nil {
		return err
	}
	through, err := a.cut(ctx)
	if err == nil {
		err = a.changes.reach(ctx, through.positions)
	}
	if err != nil {
		return err
	}
	m, now := repo.Mark{At: at.wall, Zeros: at.zeros}, a.clock.read(a.writer.Catalog(), at.wall, at.monotonic)
	for _, x := range at.positions {
		m.Seqs = append(m.Seqs, x.Seq)
	}
	// An earlier release skips the accounts of marks with later times than the last.
	step := a.writer.Catalog().Step(now)
	if step != 0 || !bytes.Equal(account, a.marked.Account) {
		m.Account = account
	}
	if err := a.checkMounted(ctx); err != nil {
		return err
	}
	a.datePrimary(begunWall)
	pruned, err := a.writer.Mark(ctx, m, now, a.complete.snapshot, a.cutoff(now))
	if err != nil {
		return err
	}
	a.clock = markClock{last: now, at: at.monotonic}
	if step != 0 {
		a.log.Warn("the clock of a backup has been set, so a new span begins; no change is missing", "by", step.Round(time.Second))
	}
	a.marked, a.marked.Account, a.sweepDue = m, account, a.sweepDue || pruned
	a.committed()
	a.update(func(p *progress) { p.marksDone, p.markBegun, p.primary = asked, begun, a.writer.Primary() })
	a.marks.Notify()
	return nil
}

// cutoff returns the steady time before which nothing has to be kept. A backup that seldom runs would never reach it for
// its oldest snapshots, so when there are too many, those go that are too old by the wall clock.
func (a *attempt) cutoff(now repo.Reading) time.Time {
	cutoff, all := now.Steady.Add(-a.def.Keep), a.writer.Catalog().Snapshots()
	if len(all) >= crowdedSnapshots && now.Wall.Sub(all[1].At) > a.def.Keep && all[1].Steady.After(cutoff) {
		return all[1].Steady
	}
	return cutoff
}

// checkMounted keeps a site with a MaxLag from storing into the empty mount point of a lost volume. That would renew its lease,
// although it could not see a promotion.
func (a *attempt) checkMounted(ctx context.Context) error {
	if a.def.MaxLag == 0 {
		return nil
	}
	written, err := a.repository.HasLog(ctx)
	if err == nil && !written {
		return errEmptyStorage
	}
	return err
}

// committed publishes the progress after a mark, or after the end of a span.
func (a *attempt) committed() {
	var recovered bool
	a.update(func(p *progress) {
		recovered, p.spans, p.loss, p.trouble = p.trouble != nil, a.writer.Catalog(), a.writer.Loss(), nil
		if a.complete.snapshot != nil {
			p.snapshotBegun, p.snapshotTrouble = a.complete.begun, nil
		}
		p.rewind(a.Wall())
	})
	if recovered {
		a.log.Info("a backup continues")
	}
	if s := a.complete.snapshot; s != nil {
		a.log.Info("a backup has a new snapshot", "at", s.At, "bytes", s.Bytes)
	}
	a.complete = jobResult{}
}

// wait takes changes until the next mark is due.
func (a *attempt) wait(ctx context.Context) error {
	tick := time.NewTicker(a.def.Interval)
	defer tick.Stop()
	for {
		select {
		case first := <-a.changes.sections:
			if err := a.changes.takeBatch(ctx, first); err != nil || a.writer.Unmarked() >= repo.MarkBytes {
				return err
			}
		case err := <-a.changes.ended:
			return err
		case result := <-a.job:
			a.writer.ReleaseTails(result.released)
			switch a.job = nil; {
			case !result.audit:
				a.complete = result
				return a.snapshotFailed(result.err)
			case result.missing != "" && result.err == nil:
				return a.repair(ctx)
			case result.err != nil || a.snapshotDue():
				return result.err
			}
		case <-a.requested:
			return nil
		case a.switching = <-a.switchDue:
			return nil
		case <-tick.C:
			changed := !slices.Equal(a.writer.Seqs(), a.marked.Seqs) || a.version != a.router.State().Version
			if changed || a.clock.stepped(a.Wall()) || a.Wall().Sub(a.marked.At).Abs() >= a.idleInterval() || a.job == nil && a.snapshotDue() {
				return nil
			}
			if a.job == nil {
				a.startAudit(ctx)
			}
		}
	}
}

func (a *attempt) idleInterval() time.Duration {
	switch {
	case a.def.MaxLag > 0:
		return min(siteMarkEvery, a.def.MaxLag/schedule.MarksPerMaxLag-a.def.Interval) // the next tick may be an interval later
	case a.def.Site != "":
		return siteMarkEvery
	}
	return idleMarkEvery
}

func (a *attempt) snapshotDue() bool {
	p, taken := a.current(), a.writer.Catalog().Open().Snapshots
	return len(taken) == 0 || a.clock.sinceMark(a.Wall()).Wall.Sub(taken[len(taken)-1].Taken()) >= a.def.Every || p.snapshotBegun.Before(p.requestedAt)
}

func (a *attempt) snapshotFailed(err error) error {
	if err != nil {
		err = fmt.Errorf("snapshot: %w", err)
		a.update(func(p *progress) { p.snapshotTrouble = err })
	}
	return err
}

// startJob starts the job that is due, if none is running. It follows a mark, so the snapshot that it may
// take is named by a number that no other writer uses.
func (a *attempt) startJob(ctx context.Context) error {
	catalog, last, done := a.writer.Catalog(), a.writer.Last(), make(chan jobResult, 1)
	switch {
	case a.job != nil:
	case a.sweepDue && a.writer.Loss() == nil:
		a.job, a.sweepDue = done, false
		a.running.Go(func() {
			if err := a.repository.Sweep(ctx, catalog, last); err != nil && ctx.Err() == nil {
				a.log.Warn("old objects of a backup stay until it is pruned again", "err", err)
			}
			done <- jobResult{}
		})
	case !a.snapshotDue():
		a.startAudit(ctx)
	case len(catalog.Snapshots()) >= schedule.MaxSnapshots:
		return a.snapshotFailed(fmt.Errorf("there are %d already (shorten --keep)", schedule.MaxSnapshots))
	default:
		begun := a.Wall()
		s, err := a.Snapshots.Take(ctx)
		if err != nil {
			return a.snapshotFailed(err)
		}
		at := a.clock.sinceMark(roundUp(a.Wall()))
		a.job = done
		a.running.Go(func() {
			defer s.Release()
			written, err := a.writeSnapshot(ctx, s, last, at)
			done <- jobResult{snapshot: written, begun: begun, err: err}
		})
	}
	return nil
}

func (a *attempt) writeSnapshot(ctx context.Context, s *snapshot.Snapshot, after uint64, at repo.Reading) (*repo.Snapshot, error) {
	// The metadata is read after the cut, so that it names every space that has entries.
	encoded, err := a.Account(ctx)
	if err != nil {
		return nil, err
	}
	account, err := backup.ParseAccount(encoded)
	if err != nil {
		return nil, err
	}
	parts, err := s.Describe(ctx)
	if err != nil {
		return nil, err
	}
	index := make([]space.SnapshotInfo, len(parts))
	for i := range parts {
		index[i] = parts[i].SnapshotInfo
	}
	written, err := a.repository.WriteSnapshot(ctx, after, at, index, func(w io.Writer) error {
		return backup.Write(ctx, w, s, encoded, account.SpaceIDs())
	})
	if err != nil {
		return nil, err
	}
	return &written, nil
}

// endSpan records a gap. It first lets a running snapshot finish, so that a grid whose changes are always too
// many to follow still has snapshots.
func (a *attempt) endSpan(ctx context.Context, gap gapError) error {
	if a.job != nil {
		a.complete = <-a.job
	}
	if err := a.writer.End(ctx, string(gap), a.complete.snapshot); err != nil {
		return err
	}
	a.committed()
	return nil
}
