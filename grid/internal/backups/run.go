package backups

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// The pause after a failed attempt doubles from minRetry to maxRetry.
	minRetry = 100 * time.Millisecond
	maxRetry = 5 * time.Second
	// gapAlarmTime is how long a gap raises an alarm, unless a second snapshot is taken sooner.
	gapAlarmTime = time.Hour
)

// run is a backup on its host, for one term. It repeats attempts, and keeps their progress for other
// goroutines.
type run struct {
	*Manager
	def       schedule.Definition
	term      uint64
	log       *slog.Logger
	requested chan struct{} // signals a request for a snapshot or a mark
	marks     wake.Notifier // signals a mark
	ended     chan struct{}
	started   time.Time
	clock     markClock

	mu       sync.Mutex
	progress progress
}

// progress is how far a run has come.
type progress struct {
	spans repo.Catalog
	// trouble ended the last attempt. A mark clears it, but only a snapshot clears snapshotTrouble.
	trouble, snapshotTrouble error
	// A snapshot is due while the last one was begun before the last request.
	requestedAt, snapshotBegun time.Time
	// marksAsked counts the requests for a mark, and marksDone those that came before the last mark began.
	marksAsked, marksDone uint64
	loss                  *repo.Loss
	// markBegun is when the last mark was begun, on the monotonic clock. primary is that of the last log object.
	markBegun time.Time
	primary   repo.Primary
	reports   []repo.Progress
}

func newRun(m *Manager, def schedule.Definition, term uint64) *run {
	return &run{
		Manager: m, def: def, term: term, log: m.Logger.With("backup", def.Name),
		requested: make(chan struct{}, 1), ended: make(chan struct{}), started: time.Now(),
	}
}

func (r *run) request() { wake.Signal(r.requested) }

// update runs fn on the progress, and returns the result.
func (r *run) update(fn func(*progress)) progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn(&r.progress)
	return r.progress
}

func (r *run) current() progress { return r.update(func(*progress) {}) }

// loop makes attempts until ctx ends or another host has taken over.
func (r *run) loop(ctx context.Context) error {
	for pause := minRetry; ; pause = min(2*pause, maxRetry) {
		began := time.Now()
		err := r.attempt(ctx)
		if _, superseded := errors.AsType[*connector.SupersededError](err); superseded || ctx.Err() != nil {
			return err
		}
		if replaced, ok := errors.AsType[*repo.ReplacedError](err); ok && r.def.Site != "" {
			r.noteReplaced(ctx, r.def.Generation, &replaced.By)
		}
		var first bool
		if r.update(func(p *progress) { first, p.trouble = p.trouble == nil, err }); first {
			r.log.Warn("a backup is interrupted, and will continue by itself", "err", err)
		}
		if time.Since(began) > maxRetry {
			pause = minRetry
		}
		if r.def.MaxLag > 0 {
			pause = min(pause, r.def.MaxLag/renewalsPerMaxLag) // writes are waiting, or soon will be
		}
		if !backoff.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}

// answer returns the status, and notes a request for a snapshot.
func (r *run) answer(q *schedule.Request) schedule.Status {
	since := q.Since
	if now := r.Wall(); q.Do == schedule.DoNow || since.After(now) { // it may be from the clock of another host
		since = now
	}
	p := r.update(func(p *progress) {
		if p.rewind(r.Wall()); since.After(p.requestedAt) {
			p.requestedAt = since
			r.request()
		}
	})
	s := schedule.Status{Definition: r.def, State: schedule.Running, Host: string(r.Node.Name()), Spans: append(repo.Catalog{}, p.spans.Restorable()...)}
	if p.snapshotBegun.Before(since) {
		s.Awaited = since
	}
	if err := p.failure(); err != nil {
		s.State, s.Trouble = schedule.Failing, err.Error()
	} else if s.Spans.Open() == nil {
		s.State = schedule.Starting
	}
	return s
}

func (p *progress) failure() error {
	if p.trouble != nil {
		return p.trouble
	}
	return p.snapshotTrouble
}

// describe fills in the problem of the backup, if it has one.
func (r *run) describe(into *overview.BackupProblem) {
	p := r.current()
	open, n := p.spans.Open(), len(p.spans)
	switch {
	case p.failure() != nil:
		into.Problem, into.Do = "is failing: "+p.failure().Error(), "Fix the cause; the backup continues by itself. Then check:"
	case p.loss != nil && r.Wall().Sub(p.loss.At) < gapAlarmTime:
		into.Problem = "has lost objects, first " + p.loss.Object + ", so the times that need them cannot be restored"
		into.Do = "Find out what has deleted them, such as a lifecycle rule. The backup goes on by itself, and this alarm ends after an hour. To see what is left:"
		into.Command = "backup list --from URL"
	case open != nil && n > 1 && !p.spans[n-2].Stepped && (len(open.Snapshots) == 0 || len(open.Snapshots) == 1 && r.Wall().Sub(open.Snapshots[0].At) < gapAlarmTime):
		into.Problem = "has a gap after " + p.spans[n-2].Until.UTC().Format(repo.TimeFormat) + ": " + p.spans[n-2].Gap
		into.Do, into.Command = "A new snapshot is taken by itself. This alarm ends an hour later, or with one more:", "backup now "+r.def.Name
	}
}
