package control

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// AlterReader gives a reader other settings, spaces and sink settings, as one change. The spaces that
// it no longer names become ordinary ones. It needs space.LevelOrdered. With the settings that the reader
// has, it changes only the constraints of its spaces.
type AlterReader struct {
	To AddReader
	// Before is the Config that To was checked against. The command is refused if the reader has another.
	Before string
}

// Unwritten returns the spaces that the reader's sink would no longer get. It takes them from the sink,
// because a user's copy of the state may lack spaces.
func (c *AlterReader) Unwritten(s *State) []string {
	for _, r := range s.Readers {
		if i := slices.IndexFunc(s.Sinks, func(x Sink) bool { return x.ID == r.Sink }); r.Name == c.To.Name && r.Sink != 0 && i >= 0 {
			return slices.DeleteFunc(strings.Split(s.Sinks[i].Spaces, ","), c.names)
		}
	}
	return nil
}

func (c *AlterReader) names(spaceName string) bool {
	return slices.ContainsFunc(c.To.Spaces, func(x space.Definition) bool { return x.Name == spaceName })
}

func (*AlterReader) kind() commandKind { return kindAlterReader }

func (c *AlterReader) apply(d *draft) Reply {
	i := slices.IndexFunc(d.Readers, func(r Reader) bool { return r.Name == c.To.Name })
	state, ok := d.Space(readerSpace)
	if i < 0 || !ok || d.Readers[i].Removing {
		return refuse(CodeInvalid, "reader %q does not exist, or is being removed", c.To.Name)
	}
	reader := d.Readers[i]
	switch {
	case reader.Config == c.To.Config && reader.Digest == c.To.Digest:
		return c.To.constrain(d, reader.Number)
	case reader.Config != c.Before || reader.Kind != c.To.Kind:
		return refuse(CodeInvalid, "reader %q has been altered meanwhile; nothing was changed, so try again", reader.Name)
	case len(c.To.Spaces) == 0:
		return refuse(CodeInvalid, "reader %q needs a table", reader.Name)
	}
	for j := range d.Spaces {
		if d.Spaces[j].Source.Number == reader.Number && !c.names(d.Spaces[j].Name) {
			d.release(d.Spaces[j].ID, &reader)
		}
	}
	if reply := c.To.connect(d, &reader, state.ID); reply.Code != OK {
		return reply
	}
	reader.Config, reader.Digest = c.To.Config, c.To.Digest
	d.Readers, d.changed = slices.Clone(d.Readers), true
	d.Readers[i] = reader
	return Reply{}
}

func (c *AlterReader) encode(e *codec.Encoder) {
	c.To.encode(e)
	e.String(c.Before)
}

func decodeAlterReader(d *codec.Decoder) *AlterReader {
	return &AlterReader{To: *decodeAddReader(d), Before: d.String(MaxWideReaderConfigBytes)}
}
