package remote

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// errOldWriter makes a partition wait. Leaving its structures out would make the writer's store incomplete for good.
var errOldWriter = errors.New("remote: the writer is too old for lists, sets, sorted sets, maps and streams, " +
	"and for spaces that keep their keys together, so this partition waits (upgrade spacegrid writer; it continues where it stopped)")

// TakesElements implements datapump.ElementSink, with what the far sink has answered to the last Fence.
func (s *Sink) TakesElements() bool { return !s.omits.Load() }

// checkElements connects, and fails if the writer cannot read structures.
func (s *Sink) checkElements(ctx context.Context, p space.PartitionID) error {
	if _, err := s.connect(ctx); err != nil || s.version.Load() >= elementsVersion {
		return err
	}
	return &datapump.PartitionError{Partition: p, Err: errOldWriter}
}

// checkBatch is checkElements for the first section that has a structure, or defines a space that is Together.
func (s *Sink) checkBatch(ctx context.Context, b *datapump.Batch) error {
	for i := range b.Sections {
		x := &b.Sections[i]
		if structchange.Any(x.Changes) || slices.ContainsFunc(x.Changes, definesTogether) || slices.ContainsFunc(x.Dead, ofStructure) {
			return s.checkElements(ctx, x.Partition)
		}
	}
	return nil
}

// definesTogether finds a space whose rows an earlier release would assign to other partitions.
func definesTogether(c space.Change) bool {
	if c.Op != space.Defined {
		return false
	}
	def, _ := space.DecodeDefinition(c.Value) // the writer refuses one that is damaged
	return def.Together
}

func ofStructure(l datapump.DeadLetter) bool {
	c, _, _ := space.DecodeChange(l.Change) // the writer refuses one that is damaged
	return c.Kind.IsStructure()
}

// WriteElements implements datapump.ElementResync.
func (r *resync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	return r.call(ctx, callElements, func(dst []byte) []byte {
		dst = appendStep(dst, def, nil)
		for i := range changes {
			dst = changes[i].Append(dst)
		}
		return dst
	})
}

// writeElements is the server's side of WriteElements.
func writeElements(ctx context.Context, r datapump.Resync, p *wire.Parser) error {
	encoded, rest := p.Bytes(p.Len()), p.Rest()
	if err := p.End(); err != nil {
		return err
	}
	def, err := space.DecodeDefinition(encoded)
	if err != nil {
		return err
	}
	var changes []space.Change
	for len(rest) > 0 {
		var c space.Change
		if c, rest, err = space.DecodeChange(rest); err != nil {
			return err
		}
		changes = append(changes, c)
	}
	return datapump.WriteElements(ctx, r, &def, changes)
}
