package grid

import (
	"bytes"
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
)

// Inside this package an Entry aliases the memory that it came from. On an embedded member that is
// the replica itself: a record, the changelog or a deduplication record. So an Entry is copied when
// it is returned to the application. Typed reads decode in place and need no copy.

// detachAll replaces each of entries by a copy, and returns them.
func detachAll(entries []Entry) []Entry {
	for i := range entries {
		entries[i] = typed.Detach(entries[i])
	}
	return entries
}

// copiesFor reports whether results must be copied for this caller.
func (g *Grid) copiesFor(ctx context.Context) bool { return g.handle.CopiesFor(ctx) }

// ownEntries copies entries if the caller needs copies.
func (g *Grid) ownEntries(ctx context.Context, entries []Entry) []Entry {
	if g.copiesFor(ctx) {
		return detachAll(entries)
	}
	return entries
}

// ownEntry is ownEntries for one entry.
func (g *Grid) ownEntry(ctx context.Context, e Entry) Entry {
	if g.copiesFor(ctx) {
		return typed.Detach(e)
	}
	return e
}

// yieldOwnEntries wraps the body of a loop over entries.
func (g *Grid) yieldOwnEntries(ctx context.Context, yield func(Entry, error) bool) func(Entry, error) bool {
	if !g.copiesFor(ctx) {
		return yield
	}
	return func(e Entry, err error) bool { return yield(typed.Detach(e), err) }
}

// copySinkBatch returns a deep copy of a batch, whose changes alias the changelog.
func copySinkBatch(b *datapump.Batch) *datapump.Batch {
	own := &datapump.Batch{Sections: slices.Clone(b.Sections)}
	for i := range own.Sections {
		s := &own.Sections[i]
		s.Changes, s.Dead = slices.Clone(s.Changes), slices.Clone(s.Dead)
		for j := range s.Changes {
			c := &s.Changes[j]
			c.Key, c.Value = typed.CopyPair(c.Key, c.Value)
			c.Before, c.Extra = bytes.Clone(c.Before), bytes.Clone(c.Extra)
		}
		for j := range s.Dead {
			d := &s.Dead[j]
			d.Key, d.Change = typed.CopyPair(d.Key, d.Change)
		}
	}
	return own
}
