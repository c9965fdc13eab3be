package cluster

import (
	"context"
	"maps"
	"time"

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
		changed := h.n.states.Changed()
		h.runOnce()
		if h.ctx.Err() != nil {
			return
		}
		wait := wake.OnBeat(dutyEvery)
		if h.term.Load() == 0 && !h.founding() {
			wait = time.Hour // h.wake ends the wait
		}
		timer.Reset(wait)
		select {
		case <-h.ctx.Done():
			return
		case <-h.wake:
		case <-changed:
		case <-timer.C:
		}
	}
}

// runOnce takes over if this replica has just been elected, and runs one round of the leaderLoop.
func (h *groupReplica) runOnce() {
	term := h.term.Load()
	if term == 0 {
		if h.founding() {
			h.promoteVoters() // raft may lead already while the state is still loading
		}
		return
	}
	if h.quarantined.Load() {
		ctx, cancel := context.WithTimeout(h.ctx, takeOverTime)
		defer cancel()
		h.handOver(ctx)
		return
	}
	if !h.approved() {
		h.promoteVoters()
		return
	}
	l := h.lead.Load()
	if l == nil || l.term != term {
		var err error
		if l, err = h.takeOver(term); err != nil {
			if h.ctx.Err() == nil && h.term.Load() == term {
				h.log.Warn("taking over as leader failed, and will be retried", "term", term, "err", err)
			}
			return
		}
	}
	ctx, cancel := context.WithTimeout(h.ctx, takeOverTime)
	defer cancel()
	l.loop.round(ctx)
}

// epochStart records that opening has proposed new epochs for a term that does not serve yet.
type epochStart struct {
	term uint64
	at   time.Time                              // when the wall clock was read
	of   map[space.PartitionID]*hostedPartition // the partitions covered; earlier log entries may still add others
}

// opening implements replica.GroupConfig.Opening. It puts the epoch commands into a new leader's
// first log entry, which saves a round trip during failover.
func (h *groupReplica) opening(term uint64) [][]byte {
	if !h.approved() {
		return nil // it may be a long time until this replica can serve
	}
	all := h.fsm.all()
	h.epochStart.Store(&epochStart{term, time.Now(), all})
	var commands [][]byte
	for _, c := range h.epochs(all) {
		commands = append(commands, appendCommand(nil, c.partition, 0, c.command.Append(nil)))
	}
	return commands
}

// epochs returns the commands that raise the epochs of partitions.
func (h *groupReplica) epochs(of map[space.PartitionID]*hostedPartition) []systemCommand {
	wall := h.n.cfg.Wall().UnixNano()
	var commands []systemCommand
	for _, p := range sortedPartitions(of) {
		commands = append(commands, systemCommand{p.ID(), space.EpochCommand(wall)})
	}
	return commands
}

// takeOver prepares a new term and then starts serving. It resumes the partition clocks, raises the
// epochs that opening has not raised, advances the clocks past the outage, and applies missing
// definitions.
func (h *groupReplica) takeOver(term uint64) (*leadership, error) {
	ctx, cancel := context.WithTimeout(h.ctx, takeOverTime)
	defer cancel()
	l := &leadership{term: term, stamps: stamper{drawing: make(chan struct{}, 1)}}
	h.archiver.beginTerm()
	l.hotKeys = hotKeyLeader{h, l}
	l.loop = h.newLeaderLoop(l)
	bases := map[space.PartitionID]space.Time{}
	l.bases.Store(&bases)
	err := h.group.Inspect(ctx, func() {
		l.partitions = h.fsm.partitions.Load()
		for id, p := range h.fsm.all() {
			bases[id] = p.Clock()
		}
		l.started = time.Now()
	})
	if err != nil {
		return nil, err
	}
	unraised := maps.Clone(*l.partitions)
	if up := h.epochStart.Swap(nil); up != nil && up.term == term {
		l.started = up.at
		maps.DeleteFunc(unraised, func(id space.PartitionID, _ *hostedPartition) bool { return up.of[id] != nil })
	}
	if err := h.proposeSystem(ctx, l, h.epochs(unraised)); err != nil {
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
	if h.term.Load() != term || h.quarantined.Load() {
		h.lead.CompareAndSwap(l, nil)
	}
	h.n.roles.Notify()
	h.log.Info("leads", "term", term, "partitions", len(bases))
	return l, nil
}
