package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// A switch is a state machine in the control state, which the backup's host drives. So it goes on without the command that began it,
// and with another host. The host has all members stop acknowledging, flushes the sinks, stops them, writes a last mark, and promotes.
//
// A put of the promotion may take effect long after its error. So a site unseals only after it has recorded Abandoned and then
// written an ordinary object. That object takes the number of any promotion that was prepared before, and the members refuse to
// prepare another.

const (
	// switchTime limits how long a host tries to prepare a sealed site, before it gives the switch up.
	switchTime = 30 * time.Second
	// settleTime lets the requests that were admitted before the seal get their replies.
	settleTime = 200 * time.Millisecond
)

var errSwitchOver = errors.New("the switch has ended")

// dueSwitch is the record of a switch that needs a mark, with the claims for its promotion.
type dueSwitch struct {
	seal.Record
	claims [][]byte
}

// driveSwitch follows the site's record until ctx ends. It passes the attempt each record that calls for a log object.
func (a *attempt) driveSwitch(ctx context.Context) {
	var done seal.Record
	for {
		changed := a.gate.Changed()
		if s := a.gate.State(); s != nil && s.Seal != done {
			if a.driveStep(ctx, s.Seal) == nil {
				done = s.Seal
			} else if backoff.Pause(ctx, minRetry) {
				continue
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (a *attempt) driveStep(ctx context.Context, r seal.Record) (err error) {
	due := dueSwitch{Record: r}
	switch r.Phase {
	case seal.Draining:
		a.awaitJobs(ctx, r)
		return a.advance(ctx, r, seal.Switching, "")
	case seal.Switching:
		if due.claims, err = a.prepare(ctx, r); err != nil {
			return a.advance(ctx, r, seal.Abandoned, err.Error())
		}
	case seal.Abandoned:
	default:
		return nil
	}
	select {
	case a.switchDue <- due:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// advance moves a switch to another phase, unless someone else has changed the record.
func (a *attempt) advance(ctx context.Context, from seal.Record, to seal.Phase, reason string) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next attempt goes on with it
	}
	return a.editSeal(ctx, func(r *seal.Record) error {
		if *r == from {
			r.Phase, r.Reason = to, reason
		}
		return nil
	})
}

// whileIn returns a context that ends after a time, or when the site's record has changed.
func (a *attempt) whileIn(ctx context.Context, r seal.Record, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	a.running.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			changed := a.gate.Changed()
			if s := a.gate.State(); s == nil || s.Seal != r {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx, cancel
}

// awaitJobs waits until no job runs, for r.Drain at most. A view may be made of older samples, so only a later one counts.
func (a *attempt) awaitJobs(ctx context.Context, r seal.Record) {
	ctx, cancel := a.whileIn(ctx, r, r.Drain)
	defer cancel()
	running := func(q overview.Queue) bool { return q.Running > 0 }
	for waited := false; a.hasQueues() && backoff.Pause(ctx, overview.Fresh); waited = true {
		if v, err := a.Node.Monitor().View(ctx); err == nil && waited && len(v.Queues) > 0 && !slices.ContainsFunc(v.Queues, running) {
			return
		}
	}
}

func (a *attempt) hasQueues() bool {
	spaces := a.router.State().Spaces
	for i := range spaces {
		if spaces[i].MaxAttempts > 0 {
			return true
		}
	}
	return false
}

// prepare brings all members to the last step, and returns the claims. The sinks stop before the last mark, so that none gets
// ahead of it by an expiry.
func (a *attempt) prepare(ctx context.Context, r seal.Record) (claims [][]byte, _ error) {
	ctx, cancel := a.whileIn(ctx, r, switchTime)
	defer cancel()
	flushed, err := a.stepAll(ctx, r, seal.Synced)
	if err != nil {
		return nil, err
	}
	backoff.Pause(ctx, settleTime)
	if _, err := a.stepAll(ctx, r, seal.Fenced); err != nil {
		return nil, err
	}
	if !flushed {
		if err := a.flushSinks(ctx); err != nil {
			return nil, err
		}
	}
	if _, err := a.stepAll(ctx, r, seal.Stopped); err != nil {
		return nil, err
	}
	return a.collectClaims(ctx, r)
}

// flushSinks flushes the sinks that are not paused. One that keeps no watermarks could not catch up at the other site.
func (m *Manager) flushSinks(ctx context.Context) error {
	for _, sink := range m.router.State().Sinks {
		if sink.Kind == "" || sink.Paused {
			continue
		}
		if err := m.FlushSink(ctx, sink.Name); err != nil {
			return fmt.Errorf("sink %s was not flushed in time (repair it, or pause it to switch without it): %w", sink.Name, err)
		}
	}
	return nil
}

// stepAll has every member take a step, and retries until ctx ends. It reports whether one had stopped its sinks before.
func (a *attempt) stepAll(ctx context.Context, r seal.Record, step seal.Step) (bool, error) {
	var stopped atomic.Bool
	for {
		err := a.askMembers(ctx, &schedule.SiteRequest{Generation: a.def.Generation, Switch: r.Switch, Step: step}, func(s schedule.MemberState) {
			stopped.CompareAndSwap(false, s.Step == seal.Stopped)
		})
		if err == nil {
			return stopped.Load(), nil
		}
		if !backoff.Pause(ctx, minRetry) {
			return false, fmt.Errorf("not every member was sealed within %s: %w", switchTime, err)
		}
	}
}

// takeStep is a member's side of stepAll.
func (m *Manager) takeStep(ctx context.Context, q *schedule.SiteRequest) error {
	switch m.gate.Advance(q.Generation, q.Switch, q.Step) {
	case 0:
		return invalid(errSwitchOver)
	case seal.Synced:
		return m.Node.Views().SyncWrites(ctx)
	}
	return m.gate.AwaitMerges(ctx)
}

// endSwitch follows the first mark after driveSwitch has passed a record. It promotes the other site, or unseals this one.
func (a *attempt) endSwitch(ctx context.Context, due dueSwitch) error {
	r := due.Record
	switch s := a.gate.State(); {
	case s == nil || s.Seal != r:
		return nil
	case r.Phase == seal.Abandoned:
		return a.advance(ctx, r, "", r.Reason)
	case a.writer.Catalog().Restorable().Open() == nil:
		return a.advance(ctx, r, seal.Abandoned, "the backup has a gap, and its new snapshot is not complete yet")
	}
	a.writer.SetClaims(due.claims)
	if err := a.writer.Promote(ctx, r.To, true); err != nil {
		return err
	}
	return &repo.ReplacedError{By: a.writer.Primary()}
}
