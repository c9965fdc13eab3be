package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// ErrNotStored is returned for a partition that the store holds nothing of.
var ErrNotStored = errors.New("reader: the store does not hold this partition (ask another member's)")

// maxExpected bounds the entries of one space that room is made for before they are
// seen: a store's count of them is no promise.
const maxExpected = 1 << 20

// Reader reads partitions from a store. All methods may be called concurrently.
type Reader struct {
	store *store.Store
}

// New returns a reader over an open store, which stays the caller's to close.
func New(s *store.Store) *Reader { return &Reader{store: s} }

// Position is what a store holds of one partition.
type Position struct {
	Partition space.PartitionID
	space.Position
	Epoch   space.Epoch
	Clock   space.Time // partition clock at Seq
	Entries uint64     // about
	// Unfinished is the last entry of the group's log up to which the store has the
	// transactions that were under way at Position as well; 0 if there were none.
	Unfinished uint64
}

// Positions returns what the store holds, ascending by partition.
func (r *Reader) Positions() ([]Position, error) {
	var all []Position
	err := r.view(func(n *store.Snapshot) error {
		return n.Marks(func(p space.PartitionID, m store.Mark) error {
			if m.History.IsZero() {
				return nil
			}
			spaces, err := n.Spaces(p, m.Generation)
			if err != nil {
				return err
			}
			left, err := n.Unfinished(p, &m)
			if err != nil {
				return err
			}
			at := Position{Partition: p, Position: m.Position(), Epoch: m.Epoch, Clock: m.Clock, Unfinished: left.Index}
			for i := range spaces {
				at.Entries += spaces[i].Entries
			}
			all = append(all, at)
			return nil
		})
	})
	return all, err
}

// Definitions returns the spaces of the grid as the store knows them, ascending
// by id. If it was stopped while an alteration was on its way to the partitions,
// that of the lowest partition counts.
func (r *Reader) Definitions() ([]space.Definition, error) {
	known := map[space.ID]space.Definition{}
	err := r.view(func(n *store.Snapshot) error {
		return n.Marks(func(p space.PartitionID, m store.Mark) error {
			spaces, err := n.Spaces(p, m.Generation)
			for i := range spaces {
				d := spaces[i].Definition
				if _, ok := known[d.ID]; !ok {
					known[d.ID] = d
				}
			}
			return err
		})
	})
	defs := make([]space.Definition, 0, len(known))
	for _, d := range known {
		defs = append(defs, d)
	}
	slices.SortFunc(defs, func(a, b space.Definition) int { return cmp.Compare(a.ID, b.ID) })
	return defs, err
}

// View calls fn with a function that returns single entries of a stored partition, all
// of one moment, and ok false where there is none. The lease of an entry may have ended
// since. View returns the position that they were read at; the bytes of an entry are the
// caller's, but for the key, which is the one that was asked for.
func (r *Reader) View(p space.PartitionID, fn func(get func(id space.ID, key []byte) (e space.Entry, ok bool, err error)) error) (at space.Position, err error) {
	err = r.viewPartition(p, func(n *store.Snapshot, m store.Mark) error {
		at = m.Position()
		return fn(func(id space.ID, key []byte) (space.Entry, bool, error) {
			row, ok, err := n.Get(p, m.Generation, id, key)
			if !ok || err != nil {
				return space.Entry{}, false, err
			}
			return row.Entry(key), true, nil
		})
	})
	return at, err
}

// Scan calls fn for every stored entry of a partition, ordered by space and key,
// and returns the position that they were read at. The entry's slices are valid
// during the call only. It stops at the first error, which it returns.
func (r *Reader) Scan(ctx context.Context, p space.PartitionID, fn func(space.ID, space.Entry) error) (at space.Position, err error) {
	err = r.viewPartition(p, func(n *store.Snapshot, m store.Mark) error {
		at = m.Position()
		return n.Scan(ctx, p, m.Generation, func(id space.ID, key []byte, row *store.Row) error {
			return fn(id, row.Entry(key))
		})
	})
	return at, err
}

// Load makes a partition of what the store holds of it: the start of a new
// history that goes on above the stored Seq, and above both the stored epoch and
// the one that b names: of stores of
// different histories the one of the higher epoch is the newer. If b names the Epoch
// that another replica has begun the history with, that is taken. The store itself
// is not changed; a pump that feeds the partition later is recognised by the
// store as its continuation.
func (r *Reader) Load(ctx context.Context, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	var made *space.Partition
	err := r.viewPartition(p, func(n *store.Snapshot, m store.Mark) (err error) {
		made, err = load(ctx, n, m, p, b)
		return err
	})
	return made, err
}

func load(ctx context.Context, n *store.Snapshot, m store.Mark, p space.PartitionID, b space.Beginning) (*space.Partition, error) {
	left, err := n.Unfinished(p, &m)
	if err != nil {
		return nil, err
	}
	l, err := begin(b, space.Loaded{ID: p, Origin: m.Position(), Epoch: m.Epoch, Clock: max(m.Clock, left.Clock)})
	if err != nil {
		return nil, err
	}
	if err := l.Resume(left.Transactions); err != nil {
		return nil, err
	}
	spaces, err := n.Spaces(p, m.Generation)
	if err != nil {
		return nil, err
	}
	for i := range spaces {
		if err := l.Define(spaces[i].Definition); err != nil {
			return nil, err
		}
		l.Expect(spaces[i].Definition.ID, int(min(spaces[i].Entries, maxExpected)))
	}
	err = n.Scan(ctx, p, m.Generation, func(id space.ID, key []byte, row *store.Row) error {
		return l.Add(id, row.Entry(key))
	})
	if err == nil {
		err = n.ScanElements(ctx, p, m.Generation, func(x *store.Element) error { return l.AddElement(x.Space, x.Order, x.Kind, x.ID, x.Value) })
	}
	if err != nil {
		return nil, err
	}
	return l.Partition()
}

// begin returns a loader of a history that follows on what a store holds.
func begin(b space.Beginning, from space.Loaded) (*space.Loader, error) {
	if b.History.IsZero() || b.History == from.Origin.History {
		return nil, fmt.Errorf("reader: partition %d is loaded into a new history, not %s", from.ID, b.History)
	}
	from.History, from.Partitions, from.Base = b.History, b.Partitions, b.Base
	from.Epoch = max(from.Epoch, b.Above) + space.EpochGap
	if b.Epoch != 0 {
		from.Epoch, from.Clock = b.Epoch, b.Clock
	}
	return space.NewLoader(from), nil
}

// stored returns the mark of a partition that the store holds.
func stored(n *store.Snapshot, p space.PartitionID) (store.Mark, error) {
	m, err := n.Mark(p)
	if err == nil && m.History.IsZero() {
		err = fmt.Errorf("%w: partition %d", ErrNotStored, p)
	}
	return m, err
}

func (r *Reader) viewPartition(p space.PartitionID, fn func(*store.Snapshot, store.Mark) error) error {
	return r.view(func(n *store.Snapshot) error {
		m, err := stored(n, p)
		if err != nil {
			return err
		}
		return fn(n, m)
	})
}

func (r *Reader) view(fn func(*store.Snapshot) error) error {
	n, err := r.store.Snapshot()
	if err != nil {
		return err
	}
	return errors.Join(fn(n), n.Close())
}
