package control

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

func (c *CreateSpace) apply(d *draft) Reply {
	def := cloneDefinition(&c.Definition)
	def.ID, def.Collisions, def.Origins, def.Source = 0, 0, 0, space.Source{}
	def.Constraints = declaredConstraints(def.Constraints)
	d.inheritMemory(&def)
	if err := d.validate(&def); err != nil {
		return Reply{Code: CodeInvalid, Detail: err.Error()}
	}
	if old, ok := d.Space(def.Name); ok {
		// The grid sets LargeHashes on databases by itself, so a program that defines one need not know of it.
		if def.LargeHashes = old.LargeHashes; sameDefinition(old, &def) {
			return Reply{Space: old.ID}
		}
		r := refuse(CodeSpaceConflict, "%q", def.Name)
		r.Space = old.ID
		return r
	}
	if r := d.checkDeadLetter(&def); r.Code != OK {
		return r
	}
	if def.Mode == space.Eventual {
		return d.addEventual(&def)
	}
	if r := d.checkSpaceCount(1); r.Code != OK {
		return r
	}
	id := d.addSpace(&def)
	d.bindDeclared(def.Name)
	return Reply{Space: id}
}

// checkSpaceCount refuses n more spaces if that would exceed a limit.
func (d *draft) checkSpaceCount(n int) Reply {
	if len(d.Spaces)+n > space.MaxSpaces {
		return refuse(CodeLimit, "%d spaces", space.MaxSpaces)
	}
	if d.LastSpace > ^space.ID(0)-space.ID(n) {
		return refuse(CodeLimit, "all identities of spaces have been given out")
	}
	return Reply{}
}

// addSpace gives a definition the next ID and adds it.
func (d *draft) addSpace(def *space.Definition) space.ID {
	d.LastSpace++
	def.ID = d.LastSpace
	d.appendSpace(def) // IDs only grow, so the end is its place
	d.changed = true
	return def.ID
}

// cloneDefinition copies a definition; one without indexes or declared fields has
// the same form as after a restore.
func cloneDefinition(d *space.Definition) space.Definition {
	def := d.Clone()
	if len(def.Indexes) == 0 {
		def.Indexes = nil
	}
	if len(def.Fields) == 0 {
		def.Fields = nil
	}
	return def
}

// sameDefinition compares all but what the grid assigns, and the reader.
func sameDefinition(a, b *space.Definition) bool {
	x, y := *a, *b
	x.ID, x.Collisions, x.Origins = 0, 0, 0
	y.ID, y.Collisions, y.Origins = 0, 0, 0
	x.Source, x.Constraints, y.Constraints = y.Source, declaredConstraints(x.Constraints), declaredConstraints(y.Constraints)
	return bytes.Equal(space.AppendDefinition(nil, &x), space.AppendDefinition(nil, &y))
}

func sameIndex(a, b space.Index) bool {
	return a.Name == b.Name && a.Ordered == b.Ordered && slices.Equal(a.Fields, b.Fields)
}

func (c *DropSpace) apply(d *draft) Reply {
	i, ok := d.spaceAt(c.Space)
	if !ok {
		if c.Space != 0 && c.Space <= d.LastSpace {
			return Reply{Space: c.Space} // dropped before
		}
		return refuse(CodeNoSpace, "%d", c.Space)
	}
	for j := range d.Spaces {
		if d.Spaces[j].DeadLetter == c.Space {
			return refuse(CodeSpaceConflict, "the dead letters of space %q go to space %q: alter that first", d.Spaces[j].Name, d.Spaces[i].Name)
		}
	}
	if user, ok := d.eventualUsing(c.Space); ok {
		return refuse(CodeSpaceConflict, "the eventual space %q needs space %q: drop that first", user.Name, d.Spaces[i].Name)
	}
	d.setSpaces(slices.Delete(slices.Clone(d.Spaces), i, i+1))
	d.changed = true
	return Reply{Space: c.Space}
}

func (c *AlterSpace) apply(d *draft) Reply {
	i, ok := d.spaceAt(c.Space)
	if !ok {
		return refuse(CodeNoSpace, "%d", c.Space)
	}
	old := &d.Spaces[i]
	def := cloneDefinition(old)
	if name := c.alterIndexes(&def); name != "" {
		return refuse(CodeSpaceConflict, "index %q of space %q has other fields", name, def.Name)
	}
	c.alterFields(&def)
	c.alterConstraints(&def)
	// A reader may have declared the field under its new name since the sender has looked.
	declared := func(a space.Alias) bool { return private.Space.Declares(&d.Spaces[i], a.Name) }
	private.Space.AddAliases(&def, slices.DeleteFunc(slices.Clone(c.schema.AddAliases), declared))
	if c.Lease != nil {
		if def.Lease = *c.Lease; def.Mode == space.Eventual && def.Lease != old.Lease {
			return refuse(CodeSpaceConflict, "the lease of the eventual space %q is fixed, because its views apply it: set one on each write", def.Name)
		}
	}
	if c.LargeHashes != nil {
		def.LargeHashes = *c.LargeHashes
	}
	if c.ClaimLease != nil {
		def.ClaimLease = *c.ClaimLease
	}
	if c.MaxAttempts != nil {
		def.MaxAttempts = *c.MaxAttempts
	}
	if c.DeadLetter != nil {
		def.DeadLetter = *c.DeadLetter
	}
	if c.alterMemory(&def); c.MemoryLimit != nil {
		if r := d.checkLimit(&def); r.Code != OK {
			return r
		}
	}
	if c.MaxSize != nil {
		def.MaxSize = *c.MaxSize
	}
	if c.OfflineFor != nil {
		def.OfflineFor = *c.OfflineFor
	}
	if err := d.validate(&def); err != nil {
		return Reply{Code: CodeInvalid, Detail: err.Error()}
	}
	if r := d.checkDeadLetter(&def); r.Code != OK {
		return r
	}
	if sameDefinition(old, &def) {
		return Reply{Space: def.ID}
	}
	d.Spaces = slices.Clone(d.Spaces) // every name stays where it is
	d.Spaces[i] = cloneDefinition(&def)
	d.changed = true
	return Reply{Space: def.ID}
}

// alterIndexes returns the name of an index that is there with other fields.
func (c *AlterSpace) alterIndexes(def *space.Definition) (conflict string) {
	def.Indexes = slices.DeleteFunc(def.Indexes, func(x space.Index) bool { return slices.Contains(c.DropIndexes, x.Name) })
	for _, add := range c.AddIndexes {
		at := slices.IndexFunc(def.Indexes, func(x space.Index) bool { return x.Name == add.Name })
		switch {
		case at < 0:
			def.Indexes = append(def.Indexes, space.Index{Name: add.Name, Fields: slices.Clone(add.Fields), Ordered: add.Ordered})
		case !sameIndex(def.Indexes[at], add):
			return add.Name
		}
	}
	return ""
}

func (c *AlterSpace) alterFields(def *space.Definition) {
	def.Fields = slices.DeleteFunc(def.Fields, func(f space.Field) bool { return slices.Contains(c.DropFields, f.Path) })
	for _, add := range c.AddFields {
		at := slices.IndexFunc(def.Fields, func(f space.Field) bool { return f.Path == add.Path })
		if at < 0 {
			def.Fields = append(def.Fields, add)
		} else {
			def.Fields[at] = add
		}
	}
}

// checkDeadLetter refuses a definition whose exhausted entries would have no
// place to go to.
func (d *draft) checkDeadLetter(def *space.Definition) Reply {
	if def.DeadLetter == 0 {
		return Reply{}
	}
	dead, ok := d.SpaceByID(def.DeadLetter)
	if !ok {
		return refuse(CodeInvalid, "space %q: its space for dead letters does not exist", def.Name)
	}
	if dead.ID == def.ID || dead.Shape != def.Shape {
		return refuse(CodeInvalid, "space %q: dead letters go to another space, of the same shape; %q is of shape %s", def.Name, dead.Name, dead.Shape)
	}
	if dead.Mode == space.Eventual {
		return refuse(CodeInvalid, "space %q: dead letters cannot go to the eventual space %q, from which nothing can be taken", def.Name, dead.Name)
	}
	if dead.Together { // an entry becomes a dead letter within its partition
		return refuse(CodeInvalid, "space %q: dead letters cannot go to %q, whose keys are kept together", def.Name, dead.Name)
	}
	if dead.Source != (space.Source{}) {
		return refuse(CodeInvalid, "space %q: dead letters cannot go to %q, which a reader fills", def.Name, dead.Name)
	}
	if dead.MemoryLimit > 0 {
		return refuse(CodeInvalid, "space %q: dead letters go to a space without a memory limit: lift that of %q, or name another space", def.Name, dead.Name)
	}
	return Reply{}
}

// checkLimit refuses a memory limit on a space that others send their dead letters to.
// An entry moves when its last claim ends, which cannot wait for a store to say whether
// its key is free there.
func (d *draft) checkLimit(def *space.Definition) Reply {
	if user, ok := d.eventualUsing(def.ID); ok && def.MemoryLimit > 0 {
		return refuse(CodeSpaceConflict, "the eventual space %q needs all of space %q in memory, so that can have no memory limit", user.Name, def.Name)
	}
	i := slices.IndexFunc(d.Spaces, func(x space.Definition) bool { return x.DeadLetter == def.ID })
	if def.MemoryLimit == 0 || i < 0 {
		return Reply{}
	}
	return refuse(CodeSpaceConflict, "the dead letters of space %q go to space %q, which can have no memory limit then: alter the former first", d.Spaces[i].Name, def.Name)
}

func (c *SetSink) apply(d *draft) Reply {
	if c.Name == "" || len(c.Name) > space.MaxNameBytes {
		return refuse(CodeInvalid, "the name of a sink has 1 to %d bytes", space.MaxNameBytes)
	}
	for i, s := range d.Sinks {
		if s.Name != c.Name {
			continue
		}
		if s.Required != c.Required {
			d.Sinks = slices.Clone(d.Sinks)
			d.Sinks[i].Required = c.Required
			d.changed = true
		}
		return Reply{Sink: s.ID}
	}
	if len(d.Sinks) == space.MaxSinks {
		return refuse(CodeLimit, "%d sinks", space.MaxSinks)
	}
	d.LastSink++
	d.Sinks = append(slices.Clone(d.Sinks), Sink{Sink: space.Sink{ID: d.LastSink, Name: c.Name, Required: c.Required}})
	d.changed = true
	return Reply{Sink: d.LastSink}
}

// NewFilter is space.NewFilter with the decimal fields of a space, for clients that know no decimals. A filter
// that cannot be bound keeps the meaning that it has for its sender, as it does in a partition.
func (s *State) NewFilter(id space.ID, template, condition []byte) (space.Filter, error) {
	if def, ok := s.SpaceByID(id); ok {
		if t, c, err := def.BindFilter(template, condition); err == nil {
			template, condition = t, c
		}
	}
	return space.NewFilter(template, condition)
}
