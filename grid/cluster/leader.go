package cluster

import (
	"context"
	"maps"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// dutyEvery is how often a leader looks after its partitions: how late an
	// entry whose lease has ended is removed when nobody asks for it.
	dutyEvery = 100 * time.Millisecond
	// takeOverTime bounds one attempt to take over, so that a lost answer is asked
	// for again.
	takeOverTime = 5 * time.Second
	// clockEvery is how many rounds lie between two ticks of a partition that has
	// leases or kept answers and nothing else to do. A tick writes the clock down:
	// what passes after the last one is added to the claims when the leader dies.
	clockEvery = 50
)

// run does what the leader of a group has to do, while this replica leads, until
// the group is closed.
func (h *groupReplica) run() {
	timer := time.NewTimer(dutyEvery)
	defer timer.Stop()
	for {
		changed := h.n.states.Heard()
		h.runOnce()
		if h.ctx.Err() != nil {
			return
		}
		wait := wake.OnBeat(dutyEvery)
		if h.term.Load() == 0 && !h.founding() {
			wait = time.Hour // the wake channel ends it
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

// runOnce takes over if this replica has come to lead, and carries out one round.
func (h *groupReplica) runOnce() {
	term := h.term.Load()
	if term == 0 {
		if h.founding() {
			h.promoteVoters() // raft may lead already, while the state is still being read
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
				h.log.Warn("taking over has failed and is tried again", "term", term, "err", err)
			}
			return
		}
	}
	ctx, cancel := context.WithTimeout(h.ctx, takeOverTime)
	defer cancel()
	l.loop.round(ctx)
}

// epochStart says that the epochs have risen for a leadership that has not begun to serve.
type epochStart struct {
	term uint64
	at   time.Time                              // when the wall clock was read
	of   map[space.PartitionID]*hostedPartition // the log before may yet bring others
}

// opening implements replica.GroupConfig: the epochs rise with the entry by which a new
// leader finds out that it leads, so that nobody waits for another one.
func (h *groupReplica) opening(term uint64) [][]byte {
	if !h.approved() {
		return nil // it may take long until this replica may serve
	}
	all := h.fsm.all()
	h.epochStart.Store(&epochStart{term, time.Now(), all})
	var commands [][]byte
	for _, c := range h.epochs(all) {
		commands = append(commands, appendCommand(nil, c.partition, 0, c.command.Append(nil)))
	}
	return commands
}

// epochs returns the commands by which the epochs of partitions rise.
func (h *groupReplica) epochs(of map[space.PartitionID]*hostedPartition) []systemCommand {
	wall := h.n.cfg.Wall().UnixNano()
	var commands []systemCommand
	for _, p := range sortedPartitions(of) {
		commands = append(commands, systemCommand{p.ID(), space.EpochCommand(wall)})
	}
	return commands
}

// takeOver begins a leadership: the partition clocks go on from where they
// stand, the epochs rise if they have not yet, leases catch up, definitions that partitions
// lack are brought to them, and then this replica serves.
func (h *groupReplica) takeOver(term uint64) (*leadership, error) {
	ctx, cancel := context.WithTimeout(h.ctx, takeOverTime)
	defer cancel()
	l := &leadership{term: term}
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
	h.n.roles.Ring()
	h.log.Info("leads", "term", term, "partitions", len(bases))
	return l, nil
}
