package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/writer"
)

// LoadStores writes the entries of a store, or of the stores of one cluster's members, into the grid
// that a's flags name. If a store cannot be opened or is damaged, the error is a [*CopyError].
func LoadStores(ctx context.Context, a *cli.App, dirs []string, o LoadOptions) (err error) {
	var from storeOrigin
	defer func() { err = errors.Join(err, from.close()) }()
	for _, dir := range dirs {
		c, err := openCopy(dir)
		if err != nil {
			return &CopyError{dir, err}
		}
		from.copies = append(from.copies, c)
		if len(dirs) > 1 && c.owner != store.Member {
			return cli.Usagef("%s is not a copy of a member's store: load it by itself, without --with", c.dir)
		}
		if first := from.copies[0]; c.of != first.of {
			return cli.Usagef("%s belongs to %s, but %s to %s: --with takes copies from one cluster", first.dir, first.of, c.dir, c.of)
		}
		if first := from.copies[0]; c.moment != first.moment {
			return cli.Usagef("%s and %s are from different backups: load one of them", first.dir, c.dir)
		}
	}
	return (&app{a}).load(ctx, &from, o)
}

// storeOrigin is the stores of one grid as an origin.
type storeOrigin struct {
	copies []*storedCopy
	best   map[space.PartitionID]bestCopy
}

// bestCopy is where a partition has come furthest.
type bestCopy struct {
	*storedCopy
	mark store.Mark
}

func (o *storeOrigin) close() (err error) {
	for _, c := range o.copies {
		err = errors.Join(err, c.Close(), c.store.Close())
	}
	return err
}

// newerMark compares as a cluster does that starts from its stores: a history that began
// later began above the epochs of those before.
func newerMark(a, b *store.Mark) bool {
	if a.History == b.History {
		return a.Seq > b.Seq
	}
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Seq, b.Seq)) > 0
}

func (o *storeOrigin) survey(ctx context.Context) (*holding, error) {
	if err := o.choose(); err != nil {
		return nil, err
	}
	first := o.copies[0]
	h := holding{grid: first.grid, absent: "load the copies of all members in one command, naming the others with --with: together they have all partitions"}
	if first.owner == store.Writer {
		h.absent = "the writer never received them: recover their entries from another source"
		// Members' own stores have none: they take everything.
		var err error
		if h.letters, err = readLetters(ctx, writer.New(first.store, nil)); err != nil {
			return nil, first.blame(err)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(o.best)) {
		b := o.best[p]
		defs, err := b.definitions(p)
		if err != nil {
			return nil, b.blame(err)
		}
		if err := h.add(heldPart{id: p, clock: b.mark.Clock, spaces: defs}); err != nil {
			return nil, err
		}
	}
	return &h, nil
}

// choose finds out where each partition has come furthest.
func (o *storeOrigin) choose() error {
	o.best = map[space.PartitionID]bestCopy{}
	for _, c := range o.copies {
		err := c.Marks(func(p space.PartitionID, m store.Mark) error {
			if b, ok := o.best[p]; !m.History.IsZero() && (!ok || newerMark(&m, &b.mark)) {
				o.best[p] = bestCopy{c, m}
			}
			return nil
		})
		if err != nil {
			return c.blame(err)
		}
	}
	return nil
}

func (b *bestCopy) definitions(p space.PartitionID) ([]space.Definition, error) {
	stored, err := b.Spaces(p, b.mark.Generation)
	defs := make([]space.Definition, len(stored))
	for i := range stored {
		defs[i] = stored[i].Definition
	}
	return defs, err
}

func (o *storeOrigin) entries(ctx context.Context, p space.PartitionID, def *space.Definition, fn func(*space.Entry) error) error {
	b := o.best[p]
	// The store has them in the order of their keys.
	type stored struct {
		order uint64
		key   []byte
	}
	var places []stored
	err := b.Browse(ctx, p, b.mark.Generation, def.ID, nil, func(key []byte, r *store.Row) bool {
		places = append(places, stored{r.Order, slices.Clone(key)})
		return true
	})
	if err != nil {
		return b.blame(err)
	}
	slices.SortFunc(places, func(a, b stored) int { return cmp.Compare(a.order, b.order) })
	for _, x := range places {
		row, ok, err := b.Get(p, b.mark.Generation, def.ID, x.key)
		if err == nil && !ok {
			err = fmt.Errorf("%w: %q was there a moment ago", store.ErrDamaged, x.key)
		}
		if err != nil {
			return b.blame(err)
		}
		e := row.Entry(x.key)
		if err := fn(&e); err != nil {
			return err
		}
	}
	return nil
}

func (o *storeOrigin) elements(ctx context.Context, p space.PartitionID, def *space.Definition, root *space.Entry, fn func(id, value []byte) error) error {
	b := o.best[p]
	var failed error // of fn, which is not the copy's fault
	err := b.Elements(ctx, p, b.mark.Generation, def.ID, root.Order, func(x *store.Element) error {
		failed = fn(x.ID, x.Value)
		return failed
	})
	if err == nil || failed != nil {
		return failed
	}
	return b.blame(err)
}
