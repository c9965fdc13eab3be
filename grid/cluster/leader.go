package cluster

import (
	"context"
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// dutyEvery is the interval between the leader's rounds. It determines how late an expired entry
	// is removed if nothing reads it.
	dutyEvery = 100 * time.Millisecond
	// takeOverTime is the timeout of one takeover attempt or round, so that a lost response leads to
	// a retry.
	takeOverTime = 5 * time.Second
	// clockEvery is the number of rounds between ticks of an idle partition that has leases or
	// deduplication records. A tick records the clock in the log. If the leader dies, claims are
	// extended by the time since the last tick.
	clockEvery = 50
)

// run is the replica's leader goroutine. It runs until the group closes, and is idle while the
// replica neither leads nor bootstraps the group.
func (h *groupReplica) run() {
	timer := time.NewTimer(dutyEvery)
	defer timer.Stop()
	for {
		changed := h.n.States.Changed()
		h.runOnce()
		if h.Ctx.Err() != nil {
			return
		}
		wait := wake.OnBeat(dutyEvery)
		if h.Term.Load() == 0 && !h.founding() {
			wait = time.Hour // h.wake ends the wait
		}
		timer.Reset(wait)
		select {
		case <-h.Ctx.Done():
			return
		case <-h.wake:
		case <-changed:
		case <-timer.C:
		}
	}
}

// runOnce takes over if this replica has just been elected, and runs one round of the leaderLoop.
func (h *groupReplica) runOnce() {
	term := h.Term.Load()
	if term == 0 {
		if h.founding() {
			h.promoteVoters() // raft may lead already while the state is still loading
		}
		return
	}
	if h.Quarantined.Load() {
		ctx, cancel := context.WithTimeout(h.Ctx, takeOverTime)
		defer cancel()
		h.HandOver(ctx)
		return
	}
	if !h.Approved() {
		h.promoteVoters()
		return
	}
	l := h.lead.Load()
	if l == nil || l.Term != term {
		var err error
		if l, err = h.takeOver(term); err != nil {
			if h.Ctx.Err() == nil && h.Term.Load() == term {
				h.Log.Warn("taking over as leader failed, and will be retried", "term", term, "err", err)
			}
			return
		}
	}
	ctx, cancel := context.WithTimeout(h.Ctx, takeOverTime)
	defer cancel()
	l.loop.round(ctx)
}

// epochStart records that opening has proposed new epochs for a term that does not serve yet.
type epochStart struct {
	term uint64
	at   time.Time                           // when the wall clock was read
	of   map[space.PartitionID]*group.Hosted // the partitions covered; earlier log entries may still add others
}

// opening implements replica.GroupConfig.Opening. It puts the epoch commands into a new leader's
// first log entry, which saves a round trip during failover.
func (h *groupReplica) opening(term uint64) [][]byte {
	if !h.Approved() {
		return nil // it may be a long time until this replica can serve
	}
	all := h.FSM.All()
	h.epochStart.Store(&epochStart{term, time.Now(), all})
	var commands [][]byte
	for _, c := range h.epochs(all) {
		commands = append(commands, group.AppendCommand(nil, c.Partition, 0, c.Command.Append(nil)))
	}
	return commands
}

// epochs returns the commands that raise the epochs of partitions.
func (h *groupReplica) epochs(of map[space.PartitionID]*group.Hosted) []group.SystemCommand {
	wall := h.n.cfg.Wall().UnixNano()
	var commands []group.SystemCommand
	for _, p := range group.SortedPartitions(of) {
		commands = append(commands, group.SystemCommand{Partition: p.ID(), Command: space.EpochCommand(wall)})
	}
	return commands
}

// takeOver prepares a new term and then starts serving. It resumes the partition clocks, raises the
// epochs that opening has not raised, advances the clocks past the outage, and applies missing
// definitions.
func (h *groupReplica) takeOver(term uint64) (*leadership, error) {
	ctx, cancel := context.WithTimeout(h.Ctx, takeOverTime)
	defer cancel()
	l := &leadership{Leadership: h.NewLeadership(term)}
	h.archiver.BeginTerm()
	l.hotKeys = hotKeyLeader{h, l}
	l.loop = h.newLeaderLoop(l)
	bases := map[space.PartitionID]space.Time{}
	l.Bases.Store(&bases)
	err := h.Raft.Inspect(ctx, func() {
		l.partitions = h.FSM.PartitionSet()
		for id, p := range h.FSM.All() {
			bases[id] = p.Clock()
		}
		h.FSM.RefreshDeadlines()
		l.Started = time.Now()
	})
	if err != nil {
		return nil, err
	}
	unraised := maps.Clone(*l.partitions)
	if up := h.epochStart.Swap(nil); up != nil && up.term == term {
		l.Started = up.at
		maps.DeleteFunc(unraised, func(id space.PartitionID, _ *group.Hosted) bool { return up.of[id] != nil })
	}
	if err := l.ProposeSystem(ctx, h.epochs(unraised)); err != nil {
		return nil, err
	}
	if err := h.skipOutage(ctx, l); err != nil {
		return nil, err
	}
	if err := l.loop.define(ctx); err != nil {
		return nil, err
	}
	h.verifier.forget()
	l.direct.Store(h.directState(l))
	h.lead.Store(l)
	if h.Term.Load() != term || h.Quarantined.Load() {
		h.lead.CompareAndSwap(l, nil)
	}
	h.n.Roles.Notify()
	h.Log.Info("leads", "term", term, "partitions", len(bases))
	return l, nil
}
