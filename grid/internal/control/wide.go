package control

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// From level 25 on, definitions and the settings of connectors may be wide: larger than earlier releases can decode.
const (
	// MaxWideReaderConfigBytes replaces MaxReaderConfigBytes. A command that alters a reader has two of these.
	MaxWideReaderConfigBytes = 2 << 20
	// maxWideSinkConfigBytes replaces MaxSinkConfigBytes, and maxWideSinkSpaces replaces maxSinkSpaces. A reader's sink names all its tables.
	maxWideSinkConfigBytes = 1 << 20
	maxWideSinkSpaces      = 64 << 10
	// maxWideStateBytes limits all wide definitions and settings together, because a client gets the state in one frame.
	maxWideStateBytes = 16 << 20
)

// validate checks a definition against the limits of the grid's level.
func (s *State) validate(def *space.Definition) error { return private.Space.ValidateAt(def, s.Level) }

func isWideSink(spaces, config string) bool {
	return len(spaces) > maxSinkSpaces || len(config) > MaxSinkConfigBytes
}

// allowsWide refuses a command that a member of an earlier release could not decode.
func (s *State) allowsWide(command Command) Reply {
	if s.Level >= private.Space.LevelWide() {
		return Reply{}
	}
	reply := s.whyWide(command)
	if reply.Code != OK {
		reply.Version = s.Version
	}
	return reply
}

func (s *State) whyWide(command Command) Reply {
	var defs []space.Definition
	longSettings := false
	switch c := command.(type) {
	case *AddReader:
		defs, longSettings = c.Spaces, len(c.Config) > MaxReaderConfigBytes || isWideSink("", c.SinkConfig)
	case *AlterReader:
		defs, longSettings = c.To.Spaces, max(len(c.To.Config), len(c.Before)) > MaxReaderConfigBytes || isWideSink("", c.To.SinkConfig)
	case *AddSink:
		longSettings = isWideSink(c.Sink.Spaces, c.Sink.Config)
	case *AlterSink:
		longSettings = c.Config != nil && isWideSink("", *c.Config)
	case *SetLimits:
		defs = []space.Definition{c.definition()}
	case *AlterSpace:
		defs = []space.Definition{{Constraints: c.schema.AddConstraints, Aliases: c.schema.AddAliases}, {Fields: make([]space.Field, len(c.DropFields))}}
	}
	if longSettings {
		return refuse(CodeInvalid, "the settings are too long: below level %d, a reader's have at most %d bytes, and a sink's %d (spacegrid upgrade finish)",
			private.Space.LevelWide(), MaxReaderConfigBytes, MaxSinkConfigBytes)
	}
	for i := range defs {
		if private.Space.IsWide(&defs[i]) {
			return Reply{Code: CodeInvalid, Detail: s.validate(&defs[i]).Error()}
		}
	}
	return Reply{}
}

// checkWideBytes refuses a command that has made the state grow beyond maxWideStateBytes.
func (d *draft) checkWideBytes(before *State, command Command) Reply {
	switch c := command.(type) {
	case *CreateSpace:
		if len(c.Definition.Constraints) == 0 && !private.Space.IsWide(&c.Definition) {
			return Reply{}
		}
	case *AlterSpace, *AddReader, *AlterReader, *SetLimits, *AddSink, *AlterSink:
	default:
		return Reply{}
	}
	if size := d.wideBytes(); size > maxWideStateBytes && size > before.wideBytes() {
		return refuse(CodeLimit, "%d bytes for the large definitions of spaces and settings of connectors together", maxWideStateBytes)
	}
	return Reply{}
}

func (s *State) wideBytes() (size int) {
	var encoded []byte
	for i := range s.Spaces {
		if private.Space.IsWide(&s.Spaces[i]) {
			encoded = space.AppendDefinition(encoded[:0], &s.Spaces[i])
			size += len(encoded)
		}
	}
	for i := range s.Readers {
		if n := len(s.Readers[i].Config); n > MaxReaderConfigBytes {
			size += n
		}
	}
	for i := range s.Sinks {
		if k := &s.Sinks[i]; isWideSink(k.Spaces, k.Config) {
			size += len(k.Spaces) + len(k.Config)
		}
	}
	return size
}

// narrow replaces what a client of an earlier release could not decode, so that it can still use the other spaces. Such a client
// would not check a foreign key to a narrowed space. So the constraints of the child lose their numbers, and partitions refuse its writes.
func (s *State) narrow() {
	narrowed := map[string]bool{}
	s.Spaces = slices.Clone(s.Spaces)
	for i := range s.Spaces {
		if def := &s.Spaces[i]; private.Space.IsWide(def) {
			*def, narrowed[def.Name] = private.Space.Narrowed(def), true
		}
	}
	for i := range s.Spaces {
		def := &s.Spaces[i]
		if slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return c.Kind == space.ForeignKey && narrowed[c.Parent] }) {
			def.Constraints = slices.Clone(def.Constraints)
			for j := range def.Constraints {
				private.Space.SetNumber(&def.Constraints[j], 0)
			}
		}
	}
	s.Readers, s.Sinks = slices.Clone(s.Readers), slices.Clone(s.Sinks)
	for i := range s.Readers {
		if len(s.Readers[i].Config) > MaxReaderConfigBytes {
			s.Readers[i].Config = ""
		}
	}
	for i := range s.Sinks {
		if k := &s.Sinks[i]; isWideSink(k.Spaces, k.Config) {
			k.Spaces, k.Config = k.Spaces[:min(len(k.Spaces), maxSinkSpaces)], ""
		}
	}
}
