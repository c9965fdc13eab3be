package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// The pause between rounds is minRereadPause, so that keys are read in batches. It doubles up to maxRereadPause
	// while no key can be read.
	minRereadPause = 25 * time.Millisecond
	maxRereadPause = time.Second
	// databasePatience is how long a wait for the reader lasts while the database fails. It then ends with a difference.
	databasePatience = 2 * time.Second
)

// rereadPlan is what a rereader is asked to do.
type rereadPlan struct {
	policy *rereadPolicy
	round  uint64 // the last request of a wait for the reader
}

// rereadReport is what a rereader has done.
type rereadReport struct {
	round uint64
	// migrated is the last policy whose fields all entries have taken.
	migrated    *rereadPolicy
	differences []string
}

// databaseError is an error of the source.
type databaseError struct{ error }

// rereader brings back what the database has made of the rows of one table that the grid owns.
//
// One goroutine follows the space's changes, and notes the keys that clients write. The other reads their rows once
// the sink's watermarks have passed those changes, and patches the fields that have no later change. A patch is not
// written behind, so nothing circles. Rows that cannot differ are not read: see reread_verbatim.go.
// Nothing is stored: a rereader begins with a sweep over all entries.
type rereader struct {
	*run
	from     source.Rereader
	records  source.Sharer // nil unless the reader has shared tables
	table    int
	name     string // of the table
	def      *space.Definition
	reported chan struct{} // signals a new report
	// planned signals a new plan, and arrived a change. Both have the capacity 1.
	planned, arrived chan struct{}
	advanced         wake.Notifier // signals that the stream has moved

	// These belong to the goroutine of loop. heads are the ends of the changelogs at the start of the last sweep.
	swept  uint64 // the epoch that it has covered
	heads  []space.Seq
	looked time.Time // at the sink's records
	passed uint64    // the last request of a wait for which passRestores has run
	// noRecordsAt is the stamp of the rows at which there were none.
	noRecordsAt lastStamp

	mu struct {
		sync.Mutex
		waitingKeys
		round  uint64
		report rereadReport
	}
}

func (r *run) newRereader(db *database, from source.Rereader, table int, def *space.Definition, reported chan struct{}) *rereader {
	records, _ := db.Source.(source.Sharer)
	if !db.shares() {
		records = nil
	}
	x := &rereader{
		run: r, from: from, records: records, table: table, name: db.tables[table].Name, def: def,
		reported: reported, planned: make(chan struct{}, 1), arrived: make(chan struct{}, 1),
	}
	x.mu.source, x.mu.at = &def.Source, make([]space.Position, len(r.router.State().Table))
	x.mu.counters = private.Space.CounterFields(def)
	x.mu.forget()
	return x
}

// withKeys runs fn under the lock.
func (x *rereader) withKeys(fn func(*waitingKeys)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	fn(&x.mu.waitingKeys)
}

// setPlan must be called before loop. A new policy causes a sweep, unless it only ends a migration.
func (x *rereader) setPlan(plan rereadPlan) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.mu.policy
	if old == plan.policy && x.mu.round == plan.round {
		return
	}
	if old != nil && old != plan.policy && !plan.policy.equal(&rereadPolicy{all: old.all, follows: old.follows, generated: old.generated, awaited: old.awaited}) {
		x.mu.epoch++
	}
	x.mu.policy, x.mu.round = plan.policy, plan.round
	wake.Signal(x.planned)
}

func (x *rereader) lastReport() rereadReport {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.report
}

func (x *rereader) publish(report rereadReport) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if old := &x.mu.report; old.round != report.round || old.migrated != report.migrated || !slices.Equal(old.differences, report.differences) {
		*old = report
		wake.Signal(x.reported)
	}
}

// loop runs until ctx ends.
func (x *rereader) loop(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { x.followChanges(ctx) })
	var failing time.Time
	for pause := minRereadPause; ; {
		x.mu.Lock()
		plan := rereadPlan{x.mu.policy, x.mu.round}
		x.mu.Unlock()
		moved, busy, err := x.step(ctx, plan)
		if ctx.Err() != nil {
			return
		}
		failing = x.noteFailure(plan, err, failing)
		if pause = min(2*pause, maxRereadPause); moved {
			pause = minRereadPause
		}
		var arrived chan struct{}
		if !busy && err == nil {
			arrived, pause = x.arrived, maxRereadPause
		}
		select {
		case <-ctx.Done():
			return
		case <-x.planned:
		case <-time.After(pause):
		case <-arrived:
			pause = minRereadPause / 2
			backoff.Pause(ctx, pause) // the sink has yet to write the change
		}
	}
}

// noteFailure logs the first of a series of errors, and reports a lasting one of the database. It returns when the series began.
func (x *rereader) noteFailure(plan rereadPlan, err error, since time.Time) time.Time {
	if err == nil {
		return time.Time{}
	}
	if since.IsZero() {
		x.log.Debug("rows cannot be read again yet", "table", x.name, "err", err)
		return time.Now()
	}
	if _, away := errors.AsType[databaseError](err); away && time.Since(since) > databasePatience {
		x.publish(rereadReport{round: plan.round, differences: []string{fmt.Sprintf("the entries of table %s may lack what the database has computed: %v", x.name, err)}})
	}
	return since
}

// step does what is due, and reports it. moved says that keys were read, and busy that others wait for the sink.
func (x *rereader) step(ctx context.Context, plan rereadPlan) (moved, busy bool, err error) {
	report := x.lastReport()
	asked := plan.round > report.round
	var epoch uint64
	x.withKeys(func(w *waitingKeys) { epoch = w.epoch })
	if asked || epoch != x.swept {
		if err := x.catchUpAndSweep(ctx, epoch); err != nil {
			return false, true, err
		}
	}
	if plan.policy.follows {
		if err := x.nameRecorded(ctx, asked); err != nil {
			return false, true, err
		}
	}
	result, err := x.round(ctx, asked)
	if err != nil {
		return false, true, err
	}
	var c census
	x.withKeys(func(w *waitingKeys) {
		c, result.again = w.census(), result.again || w.epoch != x.swept || w.policy != plan.policy
	})
	report.differences, result.again = x.differences(&c), result.again || c.owed > 0
	if plan.policy.migrating() && !result.again {
		stale := len(plan.policy.stale) > 0
		switch {
		case c.moving > 0, stale && !x.passedHeads(result.standing):
			result.again = true
		case stale && result.standing.letters, c.migrating > 0:
			report.differences = append(report.differences, x.unfinished(plan.policy))
		default:
			report.migrated = plan.policy
		}
	}
	if !result.again && asked {
		result.again = x.passRestores(ctx, plan.round)
	}
	if !result.again {
		report.round = plan.round
	}
	x.publish(report)
	return result.read > 0, result.again || c.count[noObstacle] > 0, nil
}

// passedHeads reports whether the sink has handled all changes from before the last sweep.
func (x *rereader) passedHeads(s *standing) bool {
	for p, head := range x.heads {
		if s == nil || s.watermarks[space.PartitionID(p)].Seq < head {
			return false
		}
	}
	return true
}

func (x *rereader) unfinished(policy *rereadPolicy) string {
	text := fmt.Sprintf("the columns %q of table %s cannot be read again while the sink has dead letters for it, or entries are claimed", policy.reread, x.name)
	if len(policy.stale) > 0 {
		text += fmt.Sprintf(", and writes of %q fail until then", policy.stale)
	}
	return text + " (spacegrid pump dead list " + x.reader.Name + ")"
}

func (x *rereader) differences(c *census) (all []string) {
	for o, text := range [obstacles]string{
		obstacleHeld:   "have dead letters (replay or drop those)",
		obstacleHidden: "differ from their rows until their claims end (spacegrid jobs list shows those)",
		obstaclePrune:  "are not made for their rows until reader resume has been repeated with --keep grid",
		obstacleNoRow:  "have no row, because a trigger, a cascade or another client has removed it, or its letter was dropped (delete the entries, or insert the rows)",
		obstacleUnfit:  "have rows that cannot be entries (correct the rows)",
	} {
		if text != "" && c.count[o] > 0 {
			all = append(all, fmt.Sprintf("entries of table %s %s: %d, such as %.64q", x.name, text, c.count[o], c.example[o]))
		}
	}
	return all
}
