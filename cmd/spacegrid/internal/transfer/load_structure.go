package transfer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// One request loads at most loadElements elements, and about loadElementBytes of them.
const (
	loadElements     = 8192
	loadElementBytes = 1 << 20
)

// structureLoad writes one structure, in as many requests as it takes.
type structureLoad struct {
	*loader
	id    space.ID
	key   []byte
	lease time.Duration
	next  structure.Load
	size  int // of next
	sent  int // elements
}

// loadStructure writes a structure whose entry an origin has reported, and counts the outcome.
func (l *loader) loadStructure(ctx context.Context, p *heldPart, def *space.Definition, s *loadedSpace, e *space.Entry) error {
	x := structureLoad{loader: l, id: s.id, key: e.Key, lease: p.lease(e), next: structure.Load{Kind: structure.Kind(e.Kind), Root: e.Value}}
	err := l.from.elements(ctx, p.id, def, e, func(id, value []byte) error {
		x.next.Elements = append(x.next.Elements, structure.Element{ID: slices.Clone(id), Value: slices.Clone(value)})
		if x.size += len(id) + len(value); len(x.next.Elements) < loadElements && x.size < loadElementBytes {
			return nil
		}
		return x.flush(ctx)
	})
	if err == nil && (x.sent == 0 || len(x.next.Elements) > 0) {
		err = x.flush(ctx)
	}
	stored, _ := structop.Root(e.Kind, e.Value)
	kept := errors.Is(err, grid.ErrExists)
	if kept {
		x.sent, err = x.existing(ctx)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !kept && x.sent != stored.Elements:
		l.a.Notef("incomplete: the %s %q of space %s has %d of its %d elements there", x.next.Kind, e.Key, s.Name, x.sent, stored.Elements)
		l.partial++
	case x.sent > 0 && x.sent < stored.Elements:
		l.a.Notef("the %s %q of space %s is kept with %d elements, and %d are stored: if a load was interrupted, pass --replace",
			x.next.Kind, e.Key, s.Name, x.sent, stored.Elements)
	}
	if l.rows++; kept {
		s.Kept++
	} else {
		s.Written++
	}
	l.progress.At(l.rows)
	return nil
}

// flush sends the elements so far. The first request makes way for the structure, or fails with grid.ErrExists.
func (x *structureLoad) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, x.a.Flags.Timeout)
	defer cancel()
	b, first := x.g.NewBatch(), x.sent == 0
	inserts := first && x.mode == space.ModeInsert
	if inserts {
		b = x.g.NewAtomicBatch()
		b.Do(space.Op{Code: space.OpCheck, Space: x.id, Key: x.key})
	} else if first {
		b.Do(space.Op{Code: space.OpTake, Space: x.id, Key: x.key})
	}
	op := cli.StructureOp(x.id, x.key, &x.next)
	op.Lease = x.lease
	at := b.Do(op)
	err := x.g.Run(ctx, b)
	if _, check := b.Result(0); inserts && (errors.Is(check, grid.ErrConflict) || errors.Is(check, grid.ErrExists)) {
		return grid.ErrExists
	}
	if err == nil {
		_, err = b.Result(at)
	}
	x.sent, x.next.Elements, x.size = x.sent+len(x.next.Elements), x.next.Elements[:0], 0
	return err
}

// existing returns the number of elements that the grid has under the key, if it has a structure of the same kind.
func (x *structureLoad) existing(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, x.a.Flags.Timeout)
	defer cancel()
	r, err := cli.RunOne(ctx, x.g, func(b *grid.Batch) int { return b.Get(x.id, x.key) })
	switch {
	case errors.Is(err, grid.ErrNotFound), err == nil && r.Entries[0].Kind != space.Kind(x.next.Kind):
		return 0, nil
	case err != nil:
		return 0, err
	}
	root, _ := structop.Root(r.Entries[0].Kind, r.Entries[0].Value)
	return root.Elements, nil
}
