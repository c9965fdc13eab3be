// Package writertest reads back what a writer has left in a store, for tests that
// compare it with what it was given.
package writertest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
	"github.com/spacegrid/spacegrid/reader"
)

// Content returns what a store holds of a partition, and where it stands. It checks
// that spaces count the entries that they hold.
func Content(t testing.TB, s *store.Store, p space.PartitionID) (sinktest.Content, space.Position) {
	t.Helper()
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = snapshot.Close() }() // it was only read
	m, err := snapshot.Mark(p)
	if err != nil {
		t.Fatal(err)
	}
	c := sinktest.Content{}
	spaces, err := snapshot.Spaces(p, m.Generation)
	if err != nil {
		t.Fatal(err)
	}
	for i := range spaces {
		c.Define(&spaces[i].Definition)
	}
	roots := map[[2]uint64]*space.Entry{}
	at, err := reader.New(s).Scan(t.Context(), p, func(id space.ID, e space.Entry) error {
		if c.Put(id, e); e.Kind.IsStructure() {
			roots[[2]uint64{uint64(id), e.Order}] = &space.Entry{Key: slices.Clone(e.Key)}
		}
		return nil
	})
	if err != nil && !errors.Is(err, reader.ErrNotStored) {
		t.Fatal(err)
	}
	err = snapshot.ScanElements(t.Context(), p, m.Generation, func(x *store.Element) error {
		root := roots[[2]uint64{uint64(x.Space), x.Order}]
		if root == nil {
			return fmt.Errorf("element %q of space %d has no entry", x.ID, x.Space)
		}
		c.Fold(new(structchange.Put(x.Space, root, x.Element)))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range spaces {
		if id := spaces[i].Definition.ID; uint64(len(c[id].ByKey)) != spaces[i].Entries {
			t.Errorf("space %d counts %d entries and holds %d", id, spaces[i].Entries, len(c[id].ByKey))
		}
	}
	return c, at
}
