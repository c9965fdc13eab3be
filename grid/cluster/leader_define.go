package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// definitionWait is how long a command for an unknown space waits for the definition to reach this
	// member.
	definitionWait = time.Second
	// alteredPoll is the pause between two looks at a partition that lacks an alteration of a space.
	alteredPoll = time.Millisecond
	// defineBatchSpaces ends a batch of partitions once it has compared that many definitions. Requests run between
	// batches, and the proposal queue has room for them.
	defineBatchSpaces = 2048
	// defineTime is how long a round keeps starting batches, before the leader's other tasks get their turn.
	defineTime = 100 * time.Millisecond
)

// appliedConfig is the part of a control state that is applied to partitions.
type appliedConfig struct {
	spaces []space.Definition
	sinks  []Sink
	level  space.Level
	known  bool
}

func (c *appliedConfig) is(s *State) bool {
	return c.known && c.level == s.Level && sameList(c.spaces, s.Spaces) && sameList(c.sinks, s.Sinks)
}

// defineProgress records which control state each partition is in line with, so that a change costs only the spaces
// that it concerns. The zero value knows of no partition.
type defineProgress struct {
	all  appliedConfig // the latest that all partitions have reached
	of   map[space.PartitionID]appliedConfig
	next space.PartitionID // batches go round the partitions from here
}

// defineBatch brings some partitions in line with one control state.
type defineBatch struct {
	config     appliedConfig
	partitions []space.PartitionID
	commands   []group.SystemCommand
	compared   int  // definitions
	last       bool // no other partition is behind
}

// plan returns the next batch. partitions ascend. Only the apply goroutine may call it.
func (d *defineProgress) plan(partitions []*group.Hosted, s *State) defineBatch {
	b := defineBatch{config: appliedConfig{s.Spaces, s.Sinks, s.Level, true}}
	first := max(0, slices.IndexFunc(partitions, func(p *group.Hosted) bool { return p.ID() >= d.next }))
	since, changed := s.Spaces, []space.ID(nil) // neighbours have usually reached the same state
	for _, p := range slices.Concat(partitions[first:], partitions[:first]) {
		had := d.of[p.ID()]
		if had.is(s) {
			continue
		}
		if b.compared >= defineBatchSpaces {
			return b
		}
		var commands []space.Command
		enough := false
		if had.known {
			if !sameList(since, had.spaces) {
				since, changed = had.spaces, changedSpaces(had.spaces, s.Spaces)
			}
			commands, enough = lackingAmong(p.Partition, s, changed)
			b.compared += len(changed)
		}
		if !enough {
			commands = lacking(p.Partition, s)
			b.compared += len(s.Spaces)
		}
		b.partitions = append(b.partitions, p.ID())
		for _, c := range commands {
			b.commands = append(b.commands, group.SystemCommand{Partition: p.ID(), Command: c})
		}
	}
	b.last = true
	return b
}

// note records the outcome of a batch. After a failure the next batch also moves on, so that one partition does not
// hold up the others.
func (d *defineProgress) note(b *defineBatch, applied bool) {
	if d.of == nil {
		d.of = map[space.PartitionID]appliedConfig{}
	}
	for _, id := range b.partitions {
		if d.next = id + 1; applied {
			d.of[id] = b.config
		}
	}
	if applied && b.last {
		d.all = b.config
	}
}

// sameList reports whether two lists of the control state are the same slice. That is enough to
// detect a change, because commands replace a list instead of editing it.
func sameList[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// define applies the level, spaces and sinks of the control state to the partitions that lack them.
// It does nothing if they have not changed.
func (lp *leaderLoop) define(ctx context.Context) error {
	if lp.l.definedStale.Swap(false) {
		lp.defined = defineProgress{}
	}
	for begun := time.Now(); !lp.defined.all.is(lp.Control.State()) && time.Since(begun) < defineTime; {
		var b defineBatch
		// Read the state again: a write may have applied a newer one while Inspect was waiting.
		if err := lp.Raft.Inspect(ctx, func() { b = lp.defined.plan(group.SortedPartitions(lp.FSM.All()), lp.Control.State()) }); err != nil {
			return err
		}
		err := lp.l.ProposeSystem(ctx, b.commands)
		if lp.defined.note(&b, err == nil); err == nil && b.last {
			lp.l.configured.Store(&b.config)
		}
		if err != nil || b.last {
			return err
		}
	}
	return nil
}

// ensureDefined applies the definition of a space to a partition before a command that uses the space
// is proposed. It does nothing if the partition has the space or the space was deleted. If the
// definition does not reach the partition within definitionWait, it fails with ErrUnavailable and the
// request can be retried.
func (h *groupReplica) ensureDefined(ctx context.Context, l *leadership, p *group.Hosted, id space.ID) error {
	if id == 0 || p.Has(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, definitionWait)
	defer cancel()
	// IDs are assigned in order. If LastSpace has reached id, the space is either in the state or
	// deleted.
	for {
		changed := h.n.States.Changed()
		s := h.n.Cluster.State()
		if def, ok := s.SpaceByID(id); ok {
			err := l.ProposeSystem(ctx, defining(p.Partition, s, def))
			if since := changedSpaces(s.Spaces, h.n.Cluster.State().Spaces); slices.Contains(since, id) || slices.Contains(since, def.DeadLetter) {
				l.definedStale.Store(true)
			}
			if err != nil {
				return fmt.Errorf("%w: space %q is not defined in partition %d yet: %w", ErrUnavailable, def.Name, p.ID(), rpc.WithoutDoubt(err))
			}
			return nil
		}
		if id <= s.LastSpace {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: this member has not heard of space %d yet", ErrUnavailable, id)
		}
	}
}

// ensureAllDefined calls ensureDefined and awaitAlteration for every space that ops use.
func (h *groupReplica) ensureAllDefined(ctx context.Context, l *leadership, p *group.Hosted, ops []space.Op) error {
	last := space.ID(0)
	for i := range ops {
		if id := ops[i].Space; id != last {
			if err := h.ensureDefined(ctx, l, p, id); err != nil {
				return err
			}
			h.awaitAlteration(ctx, l, p, id)
			last = id
		}
	}
	return nil
}

// awaitAlteration blocks until the leaderLoop has given a partition the declared fields, the constraints and the reader of a space,
// for at most definitionWait. The partition would otherwise refuse a value that an alteration has just allowed, such as a new label,
// accept one that a new constraint forbids, or accept a write to a space that its new reader has yet to load.
func (h *groupReplica) awaitAlteration(ctx context.Context, l *leadership, p *group.Hosted, id space.ID) {
	lags := func() bool { return l.lacksAlteration(h.Control.State(), p, id) }
	if !lags() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, definitionWait)
	defer cancel()
	for waits := true; waits; {
		waits = backoff.Pause(ctx, alteredPoll) && lags()
	}
}

// lacksAlteration reports whether a partition has a space with other declared fields, other constraints or another reader than the control state.
func (l *leadership) lacksAlteration(s *State, p *group.Hosted, id space.ID) bool {
	if c := l.configured.Load(); c != nil && sameList(c.spaces, s.Spaces) {
		return false
	}
	want, exists := s.SpaceByID(id)
	has := p.Definition(id)
	if !exists || has == nil {
		return false
	}
	sameRule := func(a, b space.Constraint) bool { return private.Space.SameRule(&a, &b) }
	return has.Source.Number != want.Source.Number || !slices.Equal(has.Fields, want.Fields) ||
		!slices.EqualFunc(has.Constraints, want.Constraints, sameRule) || has.Source.Limits != want.Source.Limits ||
		private.Space.Rules(&has.Source) != private.Space.Rules(&want.Source)
}
