package folder

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// reclaimBytes is about how many bytes of tables one step of Reclaim rewrites. A step needs that much free space,
	// because its input is removed only at its end.
	reclaimBytes = 16 << 20
	// reclaimTime limits the wait for one step, which does not start if the disk loses its room meanwhile.
	reclaimTime = time.Minute
)

// Reclaim gives the space of deleted keys back to the file system. Pebble does that only once further writes have
// piled up, and on a full disk there are none. Reclaim flushes the memtables and compacts the database one key range
// at a time, skipping a range for which the disk has no room. It blocks until it is done or ctx ends, and must not
// overlap Close.
func (f *Folder) Reclaim(ctx context.Context) error {
	if err := f.released(f.guard.upkeep.await(f.db.Flush)); err != nil {
		return fmt.Errorf("folder: flush: %w", err)
	}
	levels, err := f.db.SSTables()
	if err != nil {
		return fmt.Errorf("folder: list tables: %w", err)
	}
	for _, r := range keyRanges(slices.Concat(levels...)) {
		if f.hasLessThan(max(f.room, int64(r.bytes)+reclaimBytes)) {
			continue
		}
		step, cancel := context.WithTimeout(ctx, reclaimTime)
		err := f.released(f.guard.upkeep.await(func() error { return f.db.Compact(step, r.start, r.end, false) }))
		if cancel(); err != nil {
			return fmt.Errorf("folder: compact: %w", err)
		}
	}
	return nil
}

// lacksRoom reports whether compactions have to wait for free space.
func (f *Folder) lacksRoom() bool { return f.room > 0 && f.hasLessThan(f.room) }

// hasLessThan reports whether the disk is known to have less free space than bytes.
func (f *Folder) hasLessThan(bytes int64) bool {
	free, total := Room(f.failure.fs, f.failure.dir)
	return total > 0 && int64(free) < bytes
}

// keyRange is a range of keys, and the size of the tables that end in it.
type keyRange struct {
	start, end []byte
	bytes      uint64
}

// keyRanges divides the keys of tables into adjacent ranges of about reclaimBytes.
func keyRanges(tables []pebble.SSTableInfo) (ranges []keyRange) {
	if len(tables) == 0 {
		return nil
	}
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey) })
	r := keyRange{start: []byte{}}
	for i := range tables {
		r.end, r.bytes = append(slices.Clone(tables[i].Largest.UserKey), 0), r.bytes+tables[i].Size
		if (r.bytes >= reclaimBytes || i == len(tables)-1) && bytes.Compare(r.start, r.end) < 0 {
			ranges, r = append(ranges, r), keyRange{start: r.end}
		}
	}
	return ranges
}
