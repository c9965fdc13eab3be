package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// MaxReaders limits the readers of a grid.
	MaxReaders = 16
	// MaxReaderConfigBytes limits a reader's settings, which list the columns of its tables, below level 25.
	MaxReaderConfigBytes = 256 << 10
	// readerSpace holds the positions and dead letters of readers. It is source.StateSpace.
	readerSpace = "spacegrid.readers"
)

const (
	kindAddReader    commandKind = 95
	kindRemoveReader commandKind = 96
	kindAlterReader  commandKind = 97
	fieldReaders     uint64      = 45
)

// Reader is a reader as the control group has agreed on it. Its spaces name it in their Source.
type Reader struct {
	Name string `json:"name"`
	// Number is the version of the control state that added the reader, so it is never reused.
	Number uint64 `json:"number"`
	Kind   string `json:"kind"`
	Config string `json:"config"`
	// Digest identifies the settings as they were given, before the source resolved them.
	Digest string `json:"digest"`
	// Sink writes behind the tables that the grid owns. It is 0 if there are none.
	Sink space.SinkID `json:"sink,omitempty"`
	// Removing says that the reader has stopped, and is releasing what it holds in the database.
	Removing bool `json:"removing,omitempty"`
}

// AddReader defines a reader, creates its missing spaces, ties all of them to it, and adds its sink,
// as one change. Adding an equal reader again succeeds.
type AddReader struct {
	Name, Kind, Config, Digest string
	// Spaces are definitions whose Source has ReadOnly and OnMiss. A space that exists gets those
	// two fields, and what Adopted adds. From space.LevelConstraints on, it also gets the constraints and the limits.
	Spaces []space.Definition
	// SinkKind and SinkConfig define the sink of the spaces that are not ReadOnly.
	SinkKind, SinkConfig string
}

// RemoveReader marks a reader as Removing. With Finish, it forgets the reader and its sink, and its
// spaces become ordinary ones. It succeeds if the reader is gone.
type RemoveReader struct {
	Number uint64
	Finish bool
}

// WithReaders returns a copy of s with other readers.
func WithReaders(s *State, readers []Reader) *State {
	next := *s
	next.Readers = readers
	return &next
}

func (*AddReader) kind() commandKind    { return kindAddReader }
func (*RemoveReader) kind() commandKind { return kindRemoveReader }

func (c *AddReader) apply(d *draft) Reply {
	if c.Kind == KindDeclared && d.Level >= space.LevelSharedTables {
		return c.declare(d)
	}
	d.withdraw(c.Name)
	if i := slices.IndexFunc(d.Readers, func(r Reader) bool { return r.Name == c.Name }); i >= 0 {
		if r := &d.Readers[i]; r.Kind == c.Kind && r.Digest == c.Digest && !r.Removing {
			return Reply{}
		}
		return refuse(CodeInvalid, "reader %q exists with other settings, or is being removed", c.Name)
	}
	if (&space.Definition{Name: c.Name}).Validate() != nil {
		return refuse(CodeInvalid, "the name of a reader has 1 to %d letters, digits, '_', '-' or '.', and begins with a letter or digit", space.MaxNameBytes)
	}
	if len(c.Spaces) == 0 {
		return refuse(CodeInvalid, "reader %q has no tables, or has just been removed", c.Name)
	}
	if len(d.Readers) == MaxReaders {
		return refuse(CodeLimit, "%d readers", MaxReaders)
	}
	state := d.createReaderSpace()
	if state.Code != OK {
		return state
	}
	reader := Reader{Name: c.Name, Number: d.Version + 1, Kind: c.Kind, Config: c.Config, Digest: c.Digest}
	if reply := c.connect(d, &reader, state.Space); reply.Code != OK {
		return reply
	}
	d.Readers, d.changed = append(slices.Clone(d.Readers), reader), true
	return Reply{}
}

// connect ties the spaces to a reader, except those that it has already, and gives it the sink that they need.
func (c *AddReader) connect(d *draft, reader *Reader, state space.ID) Reply {
	var written []string
	for i := range c.Spaces {
		def := c.Spaces[i]
		def.Source.Reader, def.Source.Number, def.Source.State = c.Name, reader.Number, state
		if !d.isBound(&def) {
			if reply := d.bindSpace(&def); reply.Code != OK {
				return reply
			}
		}
		if !def.Source.ReadOnly {
			written = append(written, def.Name)
		}
	}
	if reply := c.constrain(d, reader.Number); reply.Code != OK {
		return reply
	}
	slices.Sort(written)
	return d.setReaderSink(reader, Sink{Sink: space.Sink{Name: c.Name, Required: true}, Kind: c.SinkKind, Spaces: strings.Join(written, ","), Config: c.SinkConfig})
}

// isBound reports whether an earlier command has tied a space to a reader as def says.
func (d *draft) isBound(def *space.Definition) bool {
	old, ok := d.Space(def.Name)
	return ok && old.Source.Number == def.Source.Number && def.Source.Number <= d.Version &&
		old.Source.ReadOnly == def.Source.ReadOnly && old.Source.OnMiss == def.Source.OnMiss
}

// setReaderSink adds or changes a reader's sink, or removes it if it has no spaces. A sink that is
// changed keeps its ID, and so its watermarks.
func (d *draft) setReaderSink(reader *Reader, sink Sink) Reply {
	i := d.sinkAt(sink.Name)
	switch {
	case reader.Sink == 0 && sink.Spaces == "":
		return Reply{}
	case reader.Sink == 0 && i >= 0:
		return refuse(CodeSinkConflict, "reader %q needs its name for the sink that writes its tables", sink.Name)
	case reader.Sink == 0:
		reply := (&AddSink{sink}).apply(d)
		reader.Sink = reply.Sink
		return reply
	case sink.Spaces == "":
		reader.Sink = 0
		return (&RemoveSink{Name: sink.Name}).apply(d)
	}
	if wrong := sink.check(d.Level); wrong != "" {
		return refuse(CodeInvalid, "%s", wrong)
	}
	d.Sinks = slices.Clone(d.Sinks)
	d.Sinks[i].Spaces, d.Sinks[i].Config = sink.Spaces, sink.Config
	return Reply{}
}

// createReaderSpace returns the space for the state of readers. It replaces an ordinary space of
// that name, which an import has brought from another grid.
func (d *draft) createReaderSpace() Reply {
	if old, ok := d.Space(readerSpace); ok {
		if old.Source.ReadOnly {
			return Reply{Space: old.ID}
		}
		if reply := (&DropSpace{Space: old.ID}).apply(d); reply.Code != OK {
			return reply
		}
	}
	reply := (&CreateSpace{Definition: space.Definition{Name: readerSpace, Shape: space.ShapeAny}}).apply(d)
	if reply.Code == OK {
		d.setSource(reply.Space, space.Source{ReadOnly: true})
	}
	return reply
}

// bindSpace ties a space to a reader, and creates it if needed.
func (d *draft) bindSpace(def *space.Definition) Reply {
	if _, ok := d.Space(def.Name); !ok {
		if reply := (&CreateSpace{Definition: *def}).apply(d); reply.Code != OK {
			return reply
		}
	}
	old, _ := d.Space(def.Name)
	problem := ""
	switch {
	case old.Source != space.Source{}:
		problem = fmt.Sprintf("belongs to reader %q", old.Source.Reader)
	case old.Shape == space.ShapeBytes:
		problem = "holds bytes, not fields"
	case old.Routing != def.Routing && old.Routing == "":
		problem = fmt.Sprintf("has no routing field, and its table is routed by %s; use another space, or drop it and let the reader create it", def.Routing)
	case old.Routing != def.Routing:
		problem = fmt.Sprintf("has a routing field, %s, by which its table is not routed; give the table that routing, or use another space", old.Routing)
	case old.Key != "" && old.Key != def.Key:
		problem = fmt.Sprintf("takes its keys from other fields than the table: from %s; use another space, or let the reader create it", old.Key)
	case old.Together:
		problem = "keeps its keys together"
	case old.SharedLimit && old.MemoryLimit > 0 && (!old.Evict.Deletes() || !def.Source.OnMiss):
		problem = "is a Redis database under maxmemory; use another space, or load: on-miss with a policy that evicts"
	case old.MemoryLimit > 0 && (!old.Evict.Deletes() || !def.Source.OnMiss):
		problem = "has a memory limit; lift it, and use load: on-miss for a table that is too large"
	case old.Lease > 0 && private.Space.NewRowsOnly(&def.Source):
		problem = "has a default lease, which could end before a row is stored; use keep_for instead"
	case old.Mode == space.Eventual:
		problem = "is eventual"
	case old.Mode == space.Replicated && def.Source.OnMiss:
		problem = "is replicated, so it must hold the whole table; leave out load: on-miss"
	case slices.ContainsFunc(d.Spaces, func(x space.Definition) bool { return x.Collisions == old.ID || x.Origins == old.ID }):
		problem = "is written by an eventual space"
	case slices.ContainsFunc(d.Spaces, func(x space.Definition) bool { return x.DeadLetter == old.ID }):
		problem = "takes the dead letters of another space"
	}
	if problem != "" {
		return refuse(CodeInvalid, "space %q %s", def.Name, problem)
	}
	return d.setCheckedSource(d.adopt(old, def), def.Source)
}

func (d *draft) setSource(id space.ID, source space.Source) {
	i, _ := d.spaceAt(id)
	d.Spaces = slices.Clone(d.Spaces)
	d.Spaces[i].Source, d.changed = source, true
}

func (c *RemoveReader) apply(d *draft) Reply {
	i := slices.IndexFunc(d.Readers, func(r Reader) bool { return r.Number == c.Number })
	if i < 0 || d.Readers[i].Removing && !c.Finish {
		return Reply{}
	}
	d.Readers, d.changed = slices.Clone(d.Readers), true
	if !c.Finish && (!IsDeclared(&d.Readers[i]) || d.Level < space.LevelSharedTables) {
		d.Readers[i].Removing = true
		return Reply{}
	}
	removed := d.Readers[i]
	d.Sinks = slices.DeleteFunc(slices.Clone(d.Sinks), func(s Sink) bool { return s.ID == removed.Sink })
	if d.Readers = slices.Delete(d.Readers, i, i+1); len(d.Readers) == 0 {
		d.Readers = nil // as after a restore
	}
	for j := range d.Spaces {
		if d.Spaces[j].Source.Number == c.Number {
			d.release(d.Spaces[j].ID, &removed)
		}
	}
	return Reply{}
}

// protectsReaders refuses the commands that would take away what a reader depends on.
func (s *State) protectsReaders(command Command) Reply {
	var id space.ID
	var sink string
	switch c := command.(type) {
	case *AddReader, *RemoveReader:
		if s.Level < space.LevelOrigins {
			return refuse(CodeLevel, "readers need level %d, and the grid is at %d", space.LevelOrigins, s.Level)
		}
	case *AlterReader:
		if s.Level < space.LevelOrdered {
			return refuse(CodeLevel, "altering a reader needs level %d, and the grid is at %d", space.LevelOrdered, s.Level)
		}
	case *DropSpace:
		id = c.Space
	case *AlterSpace:
		if s.limitHarmsReader(c) {
			id = c.Space
		}
	case *RemoveSink:
		sink = c.Name
	case *SetSink:
		sink = c.Name
	case *AlterSink:
		if c.Required != nil && !*c.Required {
			sink = c.Name
		}
	}
	def, known := s.SpaceByID(id)
	for i := range s.Readers {
		switch r := &s.Readers[i]; {
		case known && (def.Source.Number == r.Number || def.Name == readerSpace):
			return refuse(CodeInvalid, "reader %q needs space %q as it is: remove the reader first", r.Name, def.Name)
		case r.Sink != 0 && r.Name == sink:
			return refuse(CodeInvalid, "sink %q writes the tables of reader %q, and stays required until the reader is removed", sink, r.Name)
		}
	}
	return Reply{}
}

func (c *AddReader) encode(e *codec.Encoder) {
	for _, text := range []string{c.Name, c.Kind, c.Config, c.Digest, c.SinkKind, c.SinkConfig} {
		e.String(text)
	}
	codec.PutList(e, c.Spaces, PutDefinition)
}

func decodeAddReader(d *codec.Decoder) *AddReader {
	return &AddReader{
		Name: d.String(space.MaxNameBytes), Kind: d.String(space.MaxNameBytes), Config: d.String(MaxWideReaderConfigBytes),
		Digest: d.String(space.MaxNameBytes), SinkKind: d.String(space.MaxNameBytes), SinkConfig: d.String(maxWideSinkConfigBytes),
		Spaces: codec.List(d, space.MaxSpaces, ReadDefinition),
	}
}

func (c *RemoveReader) encode(e *codec.Encoder) {
	e.Uint(c.Number)
	e.Bool(c.Finish)
}

// PutReaders appends a list of readers.
func PutReaders(e *codec.Encoder, readers []Reader) {
	codec.PutList(e, readers, func(e *codec.Encoder, r *Reader) {
		e.String(r.Name)
		e.Uint(r.Number)
		e.String(r.Kind)
		e.String(r.Config)
		e.String(r.Digest)
		e.Uint(uint64(r.Sink))
		e.Bool(r.Removing)
	})
}

// ReadReaders reads what PutReaders wrote.
func ReadReaders(d *codec.Decoder) []Reader {
	return codec.List(d, MaxReaders, func(d *codec.Decoder) Reader {
		return Reader{
			Name: d.String(space.MaxNameBytes), Number: d.Uint(codec.NoLimit), Kind: d.String(space.MaxNameBytes),
			Config: d.String(MaxWideReaderConfigBytes), Digest: d.String(space.MaxNameBytes),
			Sink: space.SinkID(d.Uint(uint64(^space.SinkID(0)))), Removing: d.Bool(),
		}
	})
}
