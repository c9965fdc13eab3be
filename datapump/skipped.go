package datapump

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// skipWriter is a Resync of a sink that keeps rows which have no entry. A snapshot alone cannot
// bring such a sink up to date: it shows neither a delete nor the last write of an expired entry. So
// the sink first gets the changes between its watermark and the snapshot.
type skipWriter interface {
	// SkipsAfter returns the watermark, or false if the sink does not need the changes.
	SkipsAfter() (space.Seq, bool)
	// WriteSkipped takes changes of entries of one space, in order and before any call of Write.
	// The changes may be used during the call only.
	WriteSkipped(ctx context.Context, def *space.Definition, changes []space.Change) error
}

// yieldSkipped yields the changes that a snapshot skips, if the sink wants them, and reports
// whether to go on. If the changelog no longer has them, it logs what that means.
func (p *Pump) yieldSkipped(f *feed, r Resync, image *space.Image, yield func(resyncStep) bool) bool {
	w, ok := r.(skipWriter)
	if !ok {
		return true
	}
	after, wanted := w.SkipsAfter()
	defs := image.Definitions()
	for wanted && after < image.Seq() {
		changes, err := f.src.Read(nil, after, p.cfg.BatchBytes)
		if errors.Is(err, space.ErrTrimmed) {
			p.cfg.Logger.Warn("datapump: the sink has missed changes that a snapshot cannot replace: rows of deleted entries stay, "+
				"and entries that have ended since are not written; make the sink required",
				"sink", p.cfg.Name, "partition", f.id, "after", after, "through", image.Seq())
			return true
		}
		if err == nil && len(changes) == 0 {
			return true
		}
		if err == nil {
			after = changes[len(changes)-1].Seq
			changes, err = p.wantedSkipped(changes)
		}
		if err != nil {
			yield(resyncStep{err: err})
			return false
		}
		bySpace := map[space.ID][]space.Change{}
		for _, c := range p.omitStructures(changes) {
			if c.Seq <= image.Seq() && !c.Op.OfElements() && c.Op != space.Defined && c.Op != space.Dropped {
				bySpace[c.Space] = append(bySpace[c.Space], c)
			}
		}
		for i := range defs {
			for part := range slices.Chunk(bySpace[defs[i].ID], p.cfg.BatchChanges) {
				if !yield(resyncStep{def: &defs[i], skipped: part}) {
					return false
				}
			}
		}
	}
	return true
}

// wantedSkipped returns the changes that the sink gets, and the removals by which a reader has followed a cascade.
func (p *Pump) wantedSkipped(changes []space.Change) ([]space.Change, error) {
	kept := changes[:0]
	for i := range changes {
		c := &changes[i]
		wants, err := p.wants(c)
		if asDelete, ok := order.Cascaded(c.Extra); ok && !wants && err == nil {
			c.Extra = asDelete // it names the reader, whose sink alone gets it
			wants, err = p.wants(c)
		}
		if err != nil {
			return nil, err
		}
		if wants {
			kept = append(kept, *c)
		}
	}
	return kept, nil
}
