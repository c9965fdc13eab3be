package control

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// MaxSinkConfigBytes bounds the settings of one sink below level 25.
const MaxSinkConfigBytes = 64 << 10

// maxSinkSpaces bounds the names of a sink's spaces, joined.
const maxSinkSpaces = 16 << 10

// Sink is a sink of the grid as the control group has agreed on it. Two are equal
// if they are the same in every respect.
type Sink struct {
	space.Sink
	// Kind names what the sink is; the members' programs know how to open it.
	// Empty: the embedded store, which every replica feeds by itself. Others are
	// fed by the leader of each partition.
	Kind string
	// Spaces are the names of the spaces that the sink gets, ascending, with
	// commas between; empty: all of them.
	Spaces string
	// Config is for the kind, which checks it: such as YAML or JSON. It is shown
	// to whoever may see the sinks; what is secret belongs where it refers to.
	Config string
	// Paused sinks are not fed.
	Paused bool
}

// Takes reports whether the sink gets a space of that name.
func (s *Sink) Takes(name string) bool {
	for taken := range strings.SplitSeq(s.Spaces, ",") {
		if taken == name {
			return true
		}
	}
	return s.Spaces == ""
}

// AddSink defines a sink. An equal one of that name is answered as if it had just
// been added. The ID is not looked at; the reply has the one that was given.
type AddSink struct{ Sink Sink }

// AlterSink changes what may change of a sink: what it is and which spaces it
// gets stay, since what it holds would not be whole otherwise. nil leaves each
// as it is.
type AlterSink struct {
	Name     string
	Required *bool
	Paused   *bool
	Config   *string
}

// RemoveSink ends the feeding of a sink. What it holds stays where it is, and its
// ID is never given again.
type RemoveSink struct{ Name string }

func (*AddSink) kind() commandKind    { return kindAddSink }
func (*AlterSink) kind() commandKind  { return kindAlterSink }
func (*RemoveSink) kind() commandKind { return kindRemoveSink }

func (c *AddSink) encode(e *codec.Encoder) {
	PutSink(e, &c.Sink)
	putSettings(e, &c.Sink)
}

func (c *AlterSink) encode(e *codec.Encoder) {
	e.String(c.Name)
	codec.PutOptional(e, c.Required, func(e *codec.Encoder, v *bool) { e.Bool(*v) })
	codec.PutOptional(e, c.Paused, func(e *codec.Encoder, v *bool) { e.Bool(*v) })
	codec.PutOptional(e, c.Config, (*codec.Encoder).Text)
}

func (c *RemoveSink) encode(e *codec.Encoder) { e.String(c.Name) }

func decodeAddSink(d *codec.Decoder) *AddSink {
	c := &AddSink{Sink: ReadSink(d)}
	settings(d).put(&c.Sink)
	return c
}

func decodeAlterSink(d *codec.Decoder) *AlterSink {
	return &AlterSink{
		Name: d.String(space.MaxNameBytes), Required: codec.Optional(d, (*codec.Decoder).Bool), Paused: codec.Optional(d, (*codec.Decoder).Bool),
		Config: codec.Optional(d, func(d *codec.Decoder) string { return d.String(maxWideSinkConfigBytes) }),
	}
}

// sinkSettings are what a sink has beside its space.Sink.
type sinkSettings struct {
	id                   space.SinkID
	kind, spaces, config string
	paused               bool
}

func (x sinkSettings) put(s *Sink) {
	s.Kind, s.Spaces, s.Config, s.Paused = x.kind, x.spaces, x.config, x.paused
}

func putSettings(e *codec.Encoder, s *Sink) {
	e.Uint(uint64(s.ID))
	e.String(s.Kind)
	e.String(s.Spaces)
	e.String(s.Config)
	e.Bool(s.Paused)
}

func settings(d *codec.Decoder) sinkSettings {
	return sinkSettings{
		id:     space.SinkID(d.Uint(uint64(^space.SinkID(0)))),
		kind:   d.String(space.MaxNameBytes),
		spaces: d.String(maxWideSinkSpaces),
		config: d.String(maxWideSinkConfigBytes),
		paused: d.Bool(),
	}
}

// PutSinkSettings writes the settings of those sinks that have any.
func PutSinkSettings(e *codec.Encoder, sinks []Sink) {
	codec.PutList(e, slices.DeleteFunc(slices.Clone(sinks), func(s Sink) bool { return s == Sink{Sink: s.Sink} }), putSettings)
}

// ReadSinkSettings reads what PutSinkSettings wrote into the sinks.
func ReadSinkSettings(d *codec.Decoder, sinks []Sink) {
	for _, x := range codec.List(d, space.MaxSinks, settings) {
		for i := range sinks {
			if sinks[i].ID == x.id {
				x.put(&sinks[i])
			}
		}
	}
}

func (s *Sink) check(level space.Level) string {
	maxSpaces, maxConfig := maxWideSinkSpaces, maxWideSinkConfigBytes
	if level < private.Space.LevelWide() {
		maxSpaces, maxConfig = maxSinkSpaces, MaxSinkConfigBytes
	}
	switch {
	case s.Name == "" || len(s.Name) > space.MaxNameBytes || strings.ContainsAny(s.Name, " ,\t\n"):
		return "the name of a sink has 1 to 255 bytes without blanks and commas"
	case s.Kind == "" || len(s.Kind) > space.MaxNameBytes:
		return "a sink has a kind"
	case len(s.Spaces) > maxSpaces:
		return "too many spaces are named"
	case len(s.Config) > maxConfig:
		return "the settings are too long"
	}
	return ""
}

func (d *draft) sinkAt(name string) int {
	return slices.IndexFunc(d.Sinks, func(s Sink) bool { return s.Name == name })
}

func (c *AddSink) apply(d *draft) Reply {
	s := c.Sink
	if wrong := s.check(d.Level); wrong != "" {
		return refuse(CodeInvalid, "%s", wrong)
	}
	if i := d.sinkAt(s.Name); i >= 0 {
		if s.ID = d.Sinks[i].ID; s == d.Sinks[i] {
			return Reply{Sink: s.ID}
		}
		return refuse(CodeSinkConflict, "%q", s.Name)
	}
	if len(d.Sinks) == space.MaxSinks {
		return refuse(CodeLimit, "%d sinks", space.MaxSinks)
	}
	if d.LastSink == ^space.SinkID(0) {
		return refuse(CodeLimit, "all identities of sinks have been given out")
	}
	d.LastSink++
	s.ID = d.LastSink
	d.Sinks = append(slices.Clone(d.Sinks), s)
	d.changed = true
	return Reply{Sink: s.ID}
}

func (c *AlterSink) apply(d *draft) Reply {
	i := d.sinkAt(c.Name)
	if i < 0 || d.Sinks[i].Kind == "" {
		return refuse(CodeNoSink, "%q", c.Name)
	}
	s := d.Sinks[i]
	if c.Required != nil {
		s.Required = *c.Required
	}
	if c.Paused != nil {
		s.Paused = *c.Paused
	}
	if c.Config != nil {
		s.Config = *c.Config
	}
	if wrong := s.check(d.Level); wrong != "" {
		return refuse(CodeInvalid, "%s", wrong)
	}
	if s != d.Sinks[i] {
		d.Sinks = slices.Clone(d.Sinks)
		d.Sinks[i] = s
		d.changed = true
	}
	return Reply{Sink: s.ID}
}

func (c *RemoveSink) apply(d *draft) Reply {
	i := d.sinkAt(c.Name)
	if i < 0 || d.Sinks[i].Kind == "" {
		return refuse(CodeNoSink, "%q", c.Name)
	}
	id := d.Sinks[i].ID
	d.Sinks = slices.Delete(slices.Clone(d.Sinks), i, i+1)
	d.changed = true
	return Reply{Sink: id}
}
