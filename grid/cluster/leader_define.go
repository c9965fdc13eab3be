package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// definitionWait is how long a command for a space that nobody here has heard
// of waits for the definition to arrive.
const definitionWait = time.Second

// appliedConfig is what the partitions of a group have been told of the control state.
type appliedConfig struct {
	spaces []space.Definition
	sinks  []Sink
	level  space.Level
	known  bool
}

// sameList reports whether two lists of the control state are the same one:
// commands that change a list replace it.
func sameList[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// define brings the definitions and sinks of the control state to the partitions
// that lack them, if there is anything new.
func (lp *leaderLoop) define(ctx context.Context) error {
	s := lp.control.State()
	if lp.applied.known && lp.applied.level == s.Level && sameList(lp.applied.spaces, s.Spaces) && sameList(lp.applied.sinks, s.Sinks) {
		return nil
	}
	var commands []systemCommand
	err := lp.group.Inspect(ctx, func() {
		// While this waited for its turn, a write may have brought what is newer.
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

// lacking returns the commands that bring a partition's level, definitions and sinks to
// what the control state says. Only the goroutine that applies may call it.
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

// raising returns the command that a partition's level lacks. It goes first: definitions may
// need it.
func raising(p *space.Partition, s *State) []space.Command {
	if p.Level() >= s.Level {
		return nil
	}
	return []space.Command{space.LevelCommand(s.Level)}
}

// dropping returns the commands that drop what a partition still knows of spaces that
// are gone. It may know one that this member has not heard of yet: a space is dropped
// only if its number was given out and is no longer in use.
func dropping(defs []space.Definition, s *State) (commands []space.Command) {
	for i := range defs {
		if _, ok := s.SpaceByID(defs[i].ID); !ok && defs[i].ID <= s.LastSpace {
			commands = append(commands, space.DropCommand(defs[i].ID))
		}
	}
	return commands
}

// replaced reports whether a partition knows a later space of the name: then this
// member has not heard yet that the space is gone. Were it defined once more, its end
// would come after what was written to the later one.
func replaced(defs []space.Definition, def *space.Definition) bool {
	return slices.ContainsFunc(defs, func(d space.Definition) bool { return d.Name == def.Name && d.ID > def.ID })
}

func definitionBytes(d *space.Definition) []byte { return space.DefineCommand(d).Ops[0].Value }

// ensureDefined makes a space known to a partition before a command that names it is
// proposed. It does nothing if the partition knows it, and returns when it is
// plain that there is no such space. If this member has not heard of the space
// yet, though somebody has, it fails with ErrUnavailable: the request may be
// repeated.
func (h *groupReplica) ensureDefined(ctx context.Context, l *leadership, p *hostedPartition, id space.ID) error {
	if id == 0 || p.Has(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, definitionWait)
	defer cancel()
	// Numbers are given out in order: a higher one means that this one has been
	// dropped, or that its definition is here.
	for {
		changed := h.n.states.Heard()
		s := h.n.control.State()
		if def, ok := s.SpaceByID(id); ok {
			// A failure shows in the command that follows: it finds no space.
			_ = h.proposeSystem(ctx, l, defining(p.Partition, s, def))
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

// defining returns the commands that make a space known to a partition. Before it goes
// the space that its dead letters go to: an entry whose last attempt fails would not
// find it otherwise, and stay. Before both go the ends of spaces that are gone: one may
// have had the same name, and a sink that keeps rows by name would remove what was
// written since.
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

// ensureAllDefined does so for every space that the operations name.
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
