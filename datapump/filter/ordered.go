package filter

import (
	"errors"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// orderedSection is section for an ordered batch, whose sink makes the dead letters itself. A change that a transform
// fails on goes on without its values, and is named in Dead with the reason.
func (f *Filtered) orderedSection(out, s *datapump.Section) error {
	*out = *s
	out.Changes = make([]space.Change, 0, len(s.Changes))
	for _, c := range s.Changes {
		name, err := f.name(&c)
		switch {
		case err != nil && c.Op == space.Dropped:
			out.Changes = append(out.Changes, c)
			continue
		case errors.Is(err, datapump.ErrDroppedSpace):
			continue
		case err != nil:
			return err
		}
		what, refused := f.pipe.changeWithBefore(name, f.definitionOf(c.Space), &c)
		if refused != nil {
			c.Op, c.Cause, c.Value, c.Before = space.Claimed, space.Cause(c.Op), nil, nil // as forget has it
			out.Dead = append(out.Dead, datapump.DeadLetter{Seq: c.Seq, Reason: refused.Error()})
		}
		if what == pass || refused != nil {
			out.Changes = append(out.Changes, c)
		}
	}
	return nil
}

// changeWithBefore is change, but keeps what the pipe makes of the value before it, so that the sink can tell which
// fields have changed.
func (p *Pipe) changeWithBefore(name string, def *space.Definition, c *space.Change) (outcome, error) {
	before := c.Before
	what, err := p.change(name, def, c, false)
	if err == nil && before != nil && (c.Op == space.Updated || c.Op == space.Released) {
		if value, ok, failed := p.Run(Entry{Space: name, Key: c.Key, Kind: space.KindFields, Fields: before, def: def}); ok && failed == nil {
			c.Before = value
		}
	}
	return what, err
}
