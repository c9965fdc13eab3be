package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Rows that are filled in, few or many and in overlapping runs, are all there in the order of their keys after a restart.
func TestFill(t *testing.T) {
	cfg := Config{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var entries []space.Entry
	var want []string
	for _, i := range rand.Perm(2010) {
		key := fmt.Appendf(nil, "customer/%d/orders/%d", i%3, i)
		entries, want = append(entries, space.Entry{Key: key, Value: bytes.Repeat(key, 20), Version: 1, Order: 1}), append(want, string(key))
	}
	for run := range slices.Chunk(entries, 1000) {
		if err := s.Fill(t.Context(), 3, 7, run); err != nil {
			t.Fatal(err)
		}
	}
	if tables := s.db.Metrics().Ingest.Count; tables != 2 {
		t.Errorf("%d tables were ingested", tables)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	n, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	var got []string
	err = n.Browse(t.Context(), 3, 0, 7, nil, func(key []byte, row *Row) bool {
		got = append(got, string(key))
		return bytes.Equal(row.Value, bytes.Repeat(key, 20))
	})
	if slices.Sort(want); err != nil || !slices.Equal(got, want) {
		t.Errorf("%d of %d rows: %v", len(got), len(want), err)
	}
}
