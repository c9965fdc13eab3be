package tail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// The temporary stores are written once and read in order, so they get small buffers.
const (
	memTableBytes = 16 << 20
	cacheBytes    = 48 << 20
)

// copyTries limits how often the copy of a grid is begun.
const copyTries = 3

var errStopped = errors.New("the loop has ended")

// state is a whole grid at one moment, in a temporary store. Its sequences end at the first error, which it keeps.
type state struct {
	store   *store.Store
	rows    *store.Snapshot
	account *backup.Account
	parts   []space.SnapshotInfo
	err     error
}

// withStates calls fn with two empty states in a new directory below dir, and removes that afterwards.
func withStates(dir string, fn func(stored, live *state) error) (err error) {
	temp, err := os.MkdirTemp(dir, "spacegrid-site-")
	if err != nil {
		return fmt.Errorf("tail: %w", err)
	}
	var both [2]state
	defer func() { err = errors.Join(err, both[0].close(), both[1].close(), os.RemoveAll(temp)) }()
	for i, name := range []string{"repository", "grid"} {
		both[i].store, err = store.Open(store.Config{
			Dir: filepath.Join(temp, name), MemTableBytes: memTableBytes, CacheBytes: cacheBytes, OnFatal: func(error) {}, // what fails is returned
		})
		if err != nil {
			return err
		}
	}
	return fn(&both[0], &both[1])
}

func (s *state) close() (err error) {
	if s.rows != nil {
		err = s.rows.Close()
	}
	if s.store != nil {
		err = errors.Join(err, s.store.Close())
	}
	return err
}

// copyGrid fills the state from a snapshot of a grid, which may be sealed. It starts again if the snapshot is lost, or if one of
// its spaces is dropped, because a user cannot read that any more.
func (s *state) copyGrid(ctx context.Context, g *grid.Grid) error {
	for try := 1; ; try++ {
		err := s.copySnapshot(ctx, g)
		if !errors.Is(err, snapshot.ErrLost) && !errors.Is(err, grid.ErrNoSpace) {
			return err
		}
		if try == copyTries {
			return fmt.Errorf("a member failed or a space was dropped during each of %d copies (repeat the command): %w", copyTries, err)
		}
		s.parts = nil
		if err := backup.Discard(s.store); err != nil {
			return err
		}
	}
}

func (s *state) copySnapshot(ctx context.Context, g *grid.Grid) error {
	cut, err := cluster.NewSnapshots(engine.Router(g), nil).Take(ctx)
	if err != nil {
		return err
	}
	defer cut.Release()
	// The metadata is read after the cut, so that it names every space that has entries.
	encoded, err := manage.Account(ctx, g)
	if err != nil {
		return err
	}
	if s.account, err = backup.ParseAccount(encoded); err != nil {
		return err
	}
	parts, err := cut.Describe(ctx)
	if err != nil {
		return err
	}
	for i := range parts {
		s.parts = append(s.parts, parts[i].SnapshotInfo)
	}
	var writing errgroup.Group
	in, out := io.Pipe()
	writing.Go(func() error { return out.CloseWithError(backup.Write(ctx, out, cut, encoded, s.account.SpaceIDs())) })
	_, err = backup.Load(ctx, in, s.store)
	if err = errors.Join(err, in.Close(), writing.Wait()); err != nil {
		return err
	}
	return s.open()
}

// open makes the filled store readable.
func (s *state) open() (err error) {
	s.rows, err = s.store.Snapshot()
	return err
}

// zero returns the time at which a partition's clock read zero. If that is unknown, the clock is taken to have stood still.
func (s *state) zero(p space.PartitionID, now time.Time) time.Time {
	if info := &s.parts[p]; info.Zero == 0 {
		return now.Add(-time.Duration(info.Clock))
	}
	return time.Unix(0, s.parts[p].Zero)
}

// entries yields the entries that a partition has of a space, which may be nil, by key. Each is valid until the next.
func (s *state) entries(ctx context.Context, p space.PartitionID, def *space.Definition) iter.Seq[*space.Entry] {
	return func(yield func(*space.Entry) bool) {
		if def == nil {
			return
		}
		var e space.Entry
		s.fail(s.rows.Browse(ctx, p, 0, def.ID, nil, func(key []byte, r *store.Row) bool {
			e = r.Entry(key)
			return yield(&e)
		}))
	}
}

// entry returns the entry under a key, or nil.
func (s *state) entry(p space.PartitionID, def *space.Definition, key []byte) *space.Entry {
	if def == nil {
		return nil
	}
	row, ok, err := s.rows.Get(p, 0, def.ID, key)
	if s.fail(err); !ok {
		return nil
	}
	return new(row.Entry(key))
}

// elements yields the elements of a structure, which may be nil. Each is valid until the next.
func (s *state) elements(ctx context.Context, p space.PartitionID, def *space.Definition, root *space.Entry) iter.Seq[*structure.Element] {
	return func(yield func(*structure.Element) bool) {
		if root == nil {
			return
		}
		s.fail(s.rows.Elements(ctx, p, 0, def.ID, root.Order, func(x *store.Element) error {
			if !yield(&x.Element) {
				return errStopped
			}
			return nil
		}))
	}
}

func (s *state) fail(err error) {
	if s.err == nil && !errors.Is(err, errStopped) {
		s.err = err
	}
}

func byElementID(kind space.Kind) func(a, b *structure.Element) int {
	return func(a, b *structure.Element) int { return store.CompareElementIDs(kind, a.ID, b.ID) }
}
