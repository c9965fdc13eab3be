package writer

import (
	"context"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
)

var (
	_ datapump.ElementSink   = (*Writer)(nil)
	_ datapump.ElementResync = (*resync)(nil)
)

// TakesElements implements datapump.ElementSink. It returns true.
func (*Writer) TakesElements() bool { return true }

// writeElements writes what the changes above a Seq do to elements. It runs after write has had all of them, and
// skips the spaces that are gone by then.
func (w *sectionWriter) writeElements(changes []space.Change, above space.Seq) error {
	if !structchange.Any(changes) {
		return nil
	}
	for i, superseded := range structchange.Superseded(changes) {
		c := &changes[i]
		if superseded || c.Seq <= above || !w.spaces[c.Space].defined {
			continue
		}
		if err := w.tx.ApplyElements(w.partition, w.generation, c); err != nil {
			return err
		}
	}
	return nil
}

// WriteElements adds elements of structures.
func (r *resync) WriteElements(ctx context.Context, _ *space.Definition, changes []space.Change) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	r.job.Resume()
	defer r.job.Step()
	return r.w.store.UpdateSoon(func(tx *store.Tx) error {
		_, err := r.current(tx)
		for i := 0; i < len(changes) && err == nil; i++ {
			err = tx.ApplyElements(r.to.Partition, r.build.Generation, &changes[i])
		}
		return err
	})
}
