package replica

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// retryPause is the delay before retrying a snapshot or barrier after a transient failure.
const retryPause = 50 * time.Millisecond

// barrierResult is the result of leaderBarrier.
type barrierResult struct {
	in   *instance
	term uint64
	err  error
}

// observerState is what the run loop last reported to the Observer.
type observerState struct {
	leading   uint64 // term, 0 if following
	following ServerID
	term      uint64
	barrier   uint64 // term of the barrier in progress, 0 if none
}

// run is the group's event loop. It owns the instance and calls the Observer until Close.
func (g *Group) run() {
	defer func() {
		g.leading.Store(0)
		g.machine.gate.open.Store(false)
		g.err = errors.Join(g.current.Load().stop(g.cfg.Timing.Lease), g.dropMemoryStorage())
	}()
	var v observerState
	campaigner := newEarlyCampaigner(g)
	defer campaigner.timer.Stop()
	trimmer := newIdleTrimmer(g.cfg.Storage.ring)
	for {
		in := g.current.Load()
		select {
		case <-in.leads:
		case <-in.changed:
		case b := <-g.barriers:
			g.afterBarrier(b, &v)
			continue
		case h := <-g.hints:
			campaigner.handleHint(h)
			continue
		case <-campaigner.timer.C:
			campaigner.check() // syncRole below also checks for a hung disk
		case r := <-g.requests:
			r.done <- r.do()
			v.barrier = 0
		case <-g.restart:
			g.restartRaft()
			v.barrier = 0
		case <-g.machine.snapshotDue:
			g.snapshotSoon(in, g.trailing())
			continue
		case <-trimmer.due:
			if trimmer.shouldTrim(g.machine.covered.Load()) {
				g.snapshotSoon(in, idleTrailingEntries)
			}
			continue
		case <-g.stop:
			return
		}
		g.syncRole(&v)
	}
}

// syncRole compares raft's role with what the Observer was last told. It reports a step-down
// immediately, and starts leaderBarrier for a new leadership.
func (g *Group) syncRole(v *observerState) {
	in := g.current.Load()
	term := in.raft.CurrentTerm()
	if !in.leadsIn(term) {
		g.reportFollowing(v, in.leader(), term)
		return
	}
	if v.leading == term {
		g.openFastPath()
		return
	}
	if v.leading != 0 {
		g.reportFollowing(v, ServerID{}, term)
	}
	if v.barrier == term || !in.acquire() {
		return
	}
	v.barrier = term
	g.wg.Go(func() {
		err := g.leaderBarrier(in, term)
		in.release()
		select {
		case g.barriers <- barrierResult{in, term, err}:
		case <-g.stop:
		}
	})
}

// leaderBarrier blocks until a new leader has applied everything committed before its term, and the
// commands from GroupConfig.Opening.
func (g *Group) leaderBarrier(in *instance, term uint64) error {
	var first []queuedCommand
	err := g.machine.inspect(context.Background(), func() {
		for _, command := range g.cfg.Opening(term) {
			first = append(first, queuedCommand{command: command})
		}
	})
	if err == nil {
		err = g.Logged(context.Background()) // wait for the tail of an earlier leadership that a hung disk ended
	}
	if err != nil {
		return err
	}
	if len(first) > 0 {
		err = in.raft.Apply(encodeEntry(first), g.cfg.Timing.Election).Error()
	} else {
		err = in.raft.Barrier(g.cfg.Timing.Election).Error()
	}
	if err != nil {
		return err
	}
	// Committed entries may be deferred until the state is restored, so wait for stateSem.
	return g.machine.inspect(context.Background(), func() {})
}

// reportFollowing notifies the Observer that this replica does not lead, unless nothing changed.
func (g *Group) reportFollowing(v *observerState, leader ServerID, term uint64) {
	if leader == g.cfg.Self {
		leader = ServerID{} // This replica was the leader until a moment ago.
	}
	if v.leading == 0 && v.following == leader && v.term == term {
		return
	}
	if v.leading != 0 {
		if g.current.Load().diskHung() {
			g.cfg.Logger.Warn("the disk does not finish a write: another replica is to lead")
		}
		g.cfg.Logger.Info("leading no more", "term", v.leading)
	}
	g.leading.Store(0)
	g.machine.gate.open.Store(false)
	v.leading, v.following, v.term = 0, leader, term
	g.cfg.Observer.Following(leader, term)
}

// afterBarrier announces the leadership if the term has not changed. The barrier was appended in
// b.term or later. Since the term is still b.term, it was appended in that term, and everything
// before it has been applied.
func (g *Group) afterBarrier(b barrierResult, v *observerState) {
	if b.in != g.current.Load() || v.barrier != b.term {
		return
	}
	v.barrier = 0
	if b.err != nil {
		// The leadership has ended or is being transferred. A transfer can fail, so check again
		// later.
		time.AfterFunc(retryPause, func() { signal(b.in.changed) })
		return
	}
	if !b.in.leadsIn(b.term) {
		g.syncRole(v)
		return
	}
	v.leading, v.following, v.term = b.term, ServerID{}, b.term
	g.leading.Store(b.term)
	g.openFastPath()
	g.cfg.Logger.Info("leading", "term", b.term)
	g.cfg.Observer.Leading(b.term)
}

// snapshotInstalled is called by the transport after raft has installed a snapshot from the leader.
func (g *Group) snapshotInstalled(lastBefore, snapshot uint64) {
	if RestartAfterSnapshot(lastBefore, snapshot) {
		g.installed.Store(snapshot)
		signal(g.restart)
	}
}

// restartRaft replaces the raft instance after a snapshot has emptied the log, because the old
// instance still caches the end of the old log.
func (g *Group) restartRaft() {
	snapshot := g.installed.Load()
	g.cfg.Logger.Info("restarting after a snapshot", "snapshot", snapshot)
	g.restarts.Add(1)
	g.machine.tail.ended.Store(true)
	err := g.reopen(func() (uint64, error) { return snapshot, nil })
	if err != nil {
		g.cfg.Logger.Error("restart after a snapshot failed; trying again", "err", err)
		time.AfterFunc(g.cfg.Timing.Heartbeat, func() { signal(g.restart) })
	}
}

// snapshotSoon takes a snapshot in the background and keeps trailing entries in the log.
func (g *Group) snapshotSoon(in *instance, trailing uint64) {
	if !in.acquire() {
		return
	}
	g.wg.Go(func() {
		defer in.release()
		superseded := g.machine.superseded.Load() // raft does not wrap errSuperseded
		settings := in.raft.ReloadableConfig()
		settings.TrailingLogs = trailing
		err := in.raft.ReloadConfig(settings)
		if err == nil {
			err = g.cfg.Storage.checkRoom(g.machine.snapshotBytes.Load())
		}
		if err == nil {
			err = g.snapshot(in.raft, g.machine.overdue)
		}
		if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) || g.machine.superseded.Load() != superseded {
			return
		}
		select {
		case <-g.stop:
		default:
			g.cfg.Logger.Warn("snapshot failed; trying again", "err", err)
			time.AfterFunc(g.cfg.Timing.Heartbeat, func() { signal(g.machine.snapshotDue) })
		}
	})
}
