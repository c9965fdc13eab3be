package cluster

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
)

// This file computes the commands that bring a partition in line with the control state. leader_define.go proposes them.

// lacking returns the commands that bring a partition's level, definitions and sinks in line with the
// control state. It compares every space. Only the apply goroutine may call it.
func lacking(p *space.Partition, s *State) []space.Command {
	commands := append(raising(p, s), dropping(p, p.SpaceIDs(), s)...)
	var c definitionComparer
	for i := range s.Spaces {
		commands = c.appendDefine(commands, p, &s.Spaces[i])
	}
	return append(commands, sinkCommands(p, s)...)
}

// lackingAmong is lacking for a partition that was in line with an earlier state, since which only the given spaces
// have changed. ok is false if the partition would still have other spaces than s, such as one that was created, written
// to and dropped in between.
func lackingAmong(p *space.Partition, s *State, changed []space.ID) (commands []space.Command, ok bool) {
	drops := dropping(p, changed, s)
	commands = slices.Concat(raising(p, s), drops)
	spaces := len(p.SpaceIDs()) - len(drops)
	var c definitionComparer
	for _, id := range changed {
		if def, exists := s.SpaceByID(id); exists {
			if commands = c.appendDefine(commands, p, def); !p.Has(id) {
				spaces++
			}
		}
	}
	return append(commands, sinkCommands(p, s)...), spaces == len(s.Spaces)
}

// changedSpaces returns the IDs of the spaces that were created, altered or dropped between two lists of the control
// state, ascending.
func changedSpaces(before, after []space.Definition) (ids []space.ID) {
	if len(before) <= len(after) && sameList(before, after[:len(before)]) { // creating a space usually extends the list in place
		before, after = nil, after[len(before):]
	}
	var c definitionComparer
	for len(before) > 0 || len(after) > 0 {
		switch {
		case len(after) == 0 || len(before) > 0 && before[0].ID < after[0].ID:
			ids, before = append(ids, before[0].ID), before[1:]
		case len(before) == 0 || after[0].ID < before[0].ID:
			ids, after = append(ids, after[0].ID), after[1:]
		default:
			if !c.equal(&before[0], &after[0]) {
				ids = append(ids, after[0].ID)
			}
			before, after = before[1:], after[1:]
		}
	}
	return ids
}

// definitionComparer compares definitions by their encoding, in buffers that it reuses.
type definitionComparer struct{ a, b []byte }

func (c *definitionComparer) equal(a, b *space.Definition) bool {
	c.a, c.b = space.AppendDefinition(c.a[:0], a), space.AppendDefinition(c.b[:0], b)
	return bytes.Equal(c.a, c.b)
}

// appendDefine appends the command that defines a space in a partition, if the partition needs it.
func (c *definitionComparer) appendDefine(commands []space.Command, p *space.Partition, def *space.Definition) []space.Command {
	if has := p.Definition(def.ID); has != nil && c.equal(has, def) || replaced(p, def) {
		return commands
	}
	return append(commands, space.DefineCommand(def))
}

// raising returns the command that raises a partition's level, if it is behind. It must come first,
// because definitions may depend on the level.
func raising(p *space.Partition, s *State) []space.Command {
	if p.Level() >= s.Level {
		return nil
	}
	return []space.Command{space.LevelCommand(s.Level)}
}

// dropping returns the commands that drop the deleted spaces among ids, which ascend, from a partition. The partition
// may know a space that this member has not seen yet, so a space counts as deleted only if its ID has been assigned and
// is not in use.
func dropping(p *space.Partition, ids []space.ID, s *State) (commands []space.Command) {
	rest := s.Spaces
	for _, id := range ids {
		if len(rest) > 0 && rest[0].ID == id { // the lists mostly agree, which saves the search
			rest = rest[1:]
		} else if _, ok := s.SpaceByID(id); !ok && id <= s.LastSpace && p.Has(id) {
			commands = append(commands, space.DropCommand(id))
		}
	}
	return commands
}

// replaced reports whether a partition has a newer space of the same name, which means that this
// member has not seen the old one's deletion yet. Defining the old space again would put its drop
// after writes to the new one.
func replaced(p *space.Partition, def *space.Definition) bool {
	ids := p.SpaceIDs()
	first, _ := slices.BinarySearch(ids, def.ID)
	return slices.ContainsFunc(ids[first:], func(id space.ID) bool {
		later := p.Definition(id)
		return id > def.ID && later != nil && later.Name == def.Name
	})
}

// sinkCommands returns the commands that bring a partition's sinks in line with the control state.
func sinkCommands(p *space.Partition, s *State) (commands []space.Command) {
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

// defining returns the commands that define a space in a partition. The order matters:
//
//   - Deleted spaces are dropped first. One may have had the same name, and a sink that stores rows
//     by name would otherwise delete the new rows.
//   - The dead-letter space comes next. Otherwise an entry whose last attempt fails would not find it
//     and would stay where it is.
func defining(p *space.Partition, s *State, def *space.Definition) (commands []group.SystemCommand) {
	if replaced(p, def) {
		return nil
	}
	for _, c := range append(raising(p, s), dropping(p, p.SpaceIDs(), s)...) {
		commands = append(commands, group.SystemCommand{Partition: p.ID(), Command: c})
	}
	if dead, ok := s.SpaceByID(def.DeadLetter); ok {
		if !p.Has(dead.ID) {
			commands = append(commands, group.SystemCommand{Partition: p.ID(), Command: space.DefineCommand(dead)})
		}
	}
	return append(commands, group.SystemCommand{Partition: p.ID(), Command: space.DefineCommand(def)})
}
