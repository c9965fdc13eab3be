package store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// minIngestBytes is the size from which rows get a table of their own. Each table costs a few syncs.
const minIngestBytes = 256 << 10

// Fill adds the rows of entries with distinct keys to generation 0 of a space, in bulk. It is for a store that is being
// built: the rows are part of no transaction, and a crash may undo them until the next Update. Calls may run concurrently.
func (s *Store) Fill(ctx context.Context, p space.PartitionID, id space.ID, entries []space.Entry) error {
	size, structures := 0, false
	for i := range entries {
		size, structures = size+len(entries[i].Key)+len(entries[i].Value), structures || entries[i].Kind.IsStructure()
	}
	sorted := byKey(entries)
	if size < minIngestBytes {
		return s.UpdateSoon(func(tx *Tx) error {
			for _, x := range sorted {
				if err := tx.Put(p, 0, id, x.entry.Key, new(RowOf(x.entry))); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := s.use(); err != nil {
		return err
	}
	defer s.life.users.Done()
	if err := s.admitTable(size, structures); err != nil {
		return err
	}
	return s.folder.Ingest(ctx, func(set func(key, value []byte) error) error {
		var key, value []byte
		for _, x := range sorted {
			row := RowOf(x.entry)
			key, value = appendRowKey(key[:0], p, 0, id, x.entry.Key), row.append(value[:0])
			if err := set(key, value); err != nil {
				return err
			}
		}
		return nil
	})
}

// admitTable does for a table what update does before a commit.
func (s *Store) admitTable(size int, structures bool) error {
	if s.cfg.ReadOnly {
		return ErrReadOnly
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.writing.unchecked += int64(size)
	if err := s.checkSpace(); err != nil || !structures {
		return err
	}
	return s.folder.Raise()
}

// keyed is an entry with an abbreviated key: the first bytes in which the keys differ, so that few comparisons follow
// the pointer.
type keyed struct {
	abbreviated uint64
	entry       *space.Entry
}

func byKey(entries []space.Entry) []keyed {
	if len(entries) == 0 {
		return nil
	}
	prefix := entries[0].Key
	for i := range entries {
		for !bytes.HasPrefix(entries[i].Key, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	sorted := make([]keyed, len(entries))
	for i := range entries {
		var first [8]byte
		copy(first[:], entries[i].Key[len(prefix):])
		sorted[i] = keyed{binary.BigEndian.Uint64(first[:]), &entries[i]}
	}
	slices.SortFunc(sorted, func(a, b keyed) int {
		if c := cmp.Compare(a.abbreviated, b.abbreviated); c != 0 {
			return c
		}
		return bytes.Compare(a.entry.Key, b.entry.Key)
	})
	return sorted
}
