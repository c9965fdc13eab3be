package postgres_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// A restart keeps the reserve of ids. A restore discards it, because the grid that was backed up has gone on using it.
func TestRestoreDiscardsTheReserve(t *testing.T) {
	t.Parallel()
	const reserve = 1000
	s := shopOn(t, postgres.Shared.Server(t).NewDatabase(t))
	s.sql("CREATE TABLE notes (id serial PRIMARY KEY, text text)")
	run := func(dir string, use func()) {
		c := grid.Config{Dir: dir}
		configureOwned(&c)
		var err error
		s.g, err = grid.Open(t.Context(), c)
		s.must(err)
		defer func() { s.must(s.g.Close()) }()
		s.must(s.g.Ready(s.bounded()))
		use()
	}
	var saved bytes.Buffer
	var original, restored []int64
	draw := func(ids *[]int64) func() {
		return func() {
			var err error
			*ids, err = s.g.NextIDs(s.bounded(), "notes", 10)
			s.must(err)
		}
	}
	first, second := t.TempDir(), t.TempDir()
	run(first, func() {
		s.read("{table: notes, owner: grid, id_reserve: 1000}")
		s.must(s.g.Backup(s.bounded(), &saved))
	})
	run(first, draw(&original))
	partitions := func([]byte) (int, error) { return 4, nil }
	_, err := store.RestoreWith(t.Context(), filepath.Join(second, "store"), partitions, func(to *store.Store) error {
		return backup.Restore(t.Context(), &saved, to, "")
	})
	s.must(err)
	run(second, draw(&restored))
	if slices.Max(original) > reserve || slices.Min(restored) <= reserve {
		t.Errorf("after a restart: %v; after a restore: %v", original, restored)
	}
}
