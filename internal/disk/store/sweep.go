package store

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

// sweep removes the generations that no mark names: what a replacement had
// written when the process ended. Rows are never written before the record of
// their space is, so these tell which generations there are, and no row is read.
func (s *Store) sweep() error {
	type part struct {
		id         space.PartitionID
		generation uint8
	}
	var stale []part
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kindSpace}, UpperBound: after([]byte{kindSpace})})
	if err != nil {
		return fmt.Errorf("store: sweep: %w", err)
	}
	for ok := it.First(); ok && err == nil; {
		key := it.Key()
		if len(key) < generationPrefix {
			err = &CorruptError{Record: "key", Reason: fmt.Sprintf("%x", key)}
			break
		}
		x := part{space.PartitionID(binary.BigEndian.Uint16(key[1:])), key[3]}
		var m Mark
		if m, err = readMark(s.db, x.id); err == nil && (m.History.IsZero() || m.Generation != x.generation) {
			stale = append(stale, x)
		}
		ok = it.SeekGE(after(key[:generationPrefix]))
	}
	if closed := it.Close(); err == nil {
		err = closed
	}
	if err != nil || len(stale) == 0 {
		return err
	}
	// It makes room, and the store does not open without it.
	return s.update(commit{sync: true, reserved: true}, func(tx *Tx) error {
		for _, x := range stale {
			if err := tx.DropGeneration(x.id, x.generation); err != nil {
				return err
			}
		}
		return nil
	})
}
