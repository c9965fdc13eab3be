package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// definitionWait is how long a command for an unknown space waits for the definition to reach this
// member.
const definitionWait = time.Second

// appliedConfig is the part of the control state that was last applied to the group's partitions.
type appliedConfig struct {
	spaces []space.Definition
	sinks  []Sink
	level  space.Level
	known  bool
}

// sameList reports whether two lists of the control state are the same slice. That is enough to
// detect a change, because commands replace a list instead of editing it.
func sameList[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// define applies the level, spaces and sinks of the control state to the partitions that lack them.
// It does nothing if they have not changed.
func (lp *leaderLoop) define(ctx context.Context) error {
	s := lp.control.State()
	if lp.applied.known && lp.applied.level == s.Level && sameList(lp.applied.spaces, s.Spaces) && sameList(lp.applied.sinks, s.Sinks) {
		return nil
	}
	var commands []systemCommand
	err := lp.group.Inspect(ctx, func() {
		// Read the state again: a write may have applied a newer one while Inspect was waiting.
		s = lp.control.State()
		for _, p := range sortedPartitions(lp.fsm.all()) {
			for _, c := range lacking(p.Partition, s) {
				commands = append(commands, systemCommand{p.ID(), c})
			}
		}
	})
	if err != nil {
		return err
	}
	if err := lp.proposeSystem(ctx, lp.l, commands); err != nil {
		return err
	}
	lp.applied = appliedConfig{spaces: s.Spaces, sinks: s.Sinks, level: s.Level, known: true}
	return nil
}

// lacking returns the commands that bring a partition's level, definitions and sinks in line with the
// control state. Only the apply goroutine may call it.
func lacking(p *space.Partition, s *State) []space.Command {
	defs := p.Definitions()
	have := map[space.ID][]byte{}
	for i := range defs {
		have[defs[i].ID] = definitionBytes(&defs[i])
	}
	commands := append(raising(p, s), dropping(defs, s)...)
	for i := range s.Spaces {
		if d := &s.Spaces[i]; !bytes.Equal(have[d.ID], definitionBytes(d)) && !replaced(defs, d) {
			commands = append(commands, space.DefineCommand(d))
		}
	}
	sinks := p.Status().Sinks
	for _, k := range s.Sinks {
		if !slices.Contains(sinks, k.Sink) {
			commands = append(commands, space.SinkCommand(k.Sink))
		}
	}
	for _, k := range sinks {
		gone := k.ID <= s.LastSink && !slices.ContainsFunc(s.Sinks, func(x Sink) bool { return x.ID == k.ID })
		if gone {
			commands = append(commands, space.SinkCommand(space.Sink{ID: k.ID}))
		}
	}
	return commands
}

// raising returns the command that raises a partition's level, if it is behind. It must come first,
// because definitions may depend on the level.
func raising(p *space.Partition, s *State) []space.Command {
	if p.Level() >= s.Level {
		return nil
	}
	return []space.Command{space.LevelCommand(s.Level)}
}

// dropping returns the commands that drop deleted spaces from a partition. The partition may know a
// space that this member has not seen yet, so a space counts as deleted only if its ID has been
// assigned and is not in use.
func dropping(defs []space.Definition, s *State) (commands []space.Command) {
	for i := range defs {
		if _, ok := s.SpaceByID(defs[i].ID); !ok && defs[i].ID <= s.LastSpace {
			commands = append(commands, space.DropCommand(defs[i].ID))
		}
	}
	return commands
}

// replaced reports whether a partition has a newer space of the same name, which means that this
// member has not seen the old one's deletion yet. Defining the old space again would put its drop
// after writes to the new one.
func replaced(defs []space.Definition, def *space.Definition) bool {
	return slices.ContainsFunc(defs, func(d space.Definition) bool { return d.Name == def.Name && d.ID > def.ID })
}

func definitionBytes(d *space.Definition) []byte { return space.DefineCommand(d).Ops[0].Value }

// ensureDefined applies the definition of a space to a partition before a command that uses the space
// is proposed. It does nothing if the partition has the space or the space was deleted. If the
// definition does not reach the partition within definitionWait, it fails with ErrUnavailable and the
// request can be retried.
func (h *groupReplica) ensureDefined(ctx context.Context, l *leadership, p *hostedPartition, id space.ID) error {
	if id == 0 || p.Has(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, definitionWait)
	defer cancel()
	// IDs are assigned in order. If LastSpace has reached id, the space is either in the state or
	// deleted.
	for {
		changed := h.n.states.Changed()
		s := h.n.control.State()
		if def, ok := s.SpaceByID(id); ok {
			if err := h.proposeSystem(ctx, l, defining(p.Partition, s, def)); err != nil {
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

// defining returns the commands that define a space in a partition. The order matters:
//
//   - Deleted spaces are dropped first. One may have had the same name, and a sink that stores rows
//     by name would otherwise delete the new rows.
//   - The dead-letter space comes next. Otherwise an entry whose last attempt fails would not find it
//     and would stay where it is.
func defining(p *space.Partition, s *State, def *space.Definition) (commands []systemCommand) {
	defs := p.Definitions()
	if replaced(defs, def) {
		return nil
	}
	for _, c := range append(raising(p, s), dropping(defs, s)...) {
		commands = append(commands, systemCommand{p.ID(), c})
	}
	if dead, ok := s.SpaceByID(def.DeadLetter); ok {
		if !p.Has(dead.ID) {
			commands = append(commands, systemCommand{p.ID(), space.DefineCommand(dead)})
		}
	}
	return append(commands, systemCommand{p.ID(), space.DefineCommand(def)})
}

// ensureAllDefined calls ensureDefined for every space that ops use.
func (h *groupReplica) ensureAllDefined(ctx context.Context, l *leadership, p *hostedPartition, ops []space.Op) error {
	last := space.ID(0)
	for i := range ops {
		if id := ops[i].Space; id != last {
			if err := h.ensureDefined(ctx, l, p, id); err != nil {
				return err
			}
			last = id
		}
	}
	return nil
}
