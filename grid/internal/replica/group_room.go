package replica

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

const (
	// minTrailingEntries is the least log that is kept after a snapshot, however large the entries are. It covers
	// those in flight to a follower that keeps up.
	minTrailingEntries = 16
	// snapshotMargin is the free space that a snapshot must leave for the log, whose failure ends the member.
	snapshotMargin = 16 << 20
)

// SnapshotRoom estimates the free space that the next snapshot on disk needs, in bytes: the size of the last one and
// of the log since, less what has been written of it. It does not block.
func (g *Group) SnapshotRoom() int64 {
	m := g.machine
	return max(m.snapshotBytes.Load()+m.logBytes.Load()+m.unwritten.Load(), 0)
}

// DropOlderSnapshots removes all snapshots on disk but the newest, to make room. The replica then has none to fall back on
// until it takes the next.
func (g *Group) DropOlderSnapshots() error {
	disk, ok := g.cfg.Storage.snapshots.(*diskSnapshots)
	if !ok {
		return nil
	}
	if err := folder.Sync(disk.cfg.FS, disk.cfg.Dir); err != nil { // the newest may just have been renamed
		return fmt.Errorf("replica: sync snapshots: %w", err)
	}
	return disk.reap(1)
}

// trailing returns the number of entries to keep after the snapshot that is due.
func (g *Group) trailing() uint64 {
	m, most := g.machine, g.cfg.trailing()
	covered, applied := m.covered.Load(), m.applied.Load()
	if g.cfg.TrailingBytes <= 0 || applied <= covered {
		return most
	}
	mean := max(uint64(m.logBytes.Load())/(applied-covered), 1)
	return min(most, max(uint64(g.cfg.TrailingBytes)/mean, minTrailingEntries))
}

// checkRoom fails if a snapshot of so many bytes would fill the disk.
func (s *GroupStorage) checkRoom(bytes int64) error {
	disk, ok := s.snapshots.(*diskSnapshots)
	if !ok {
		return nil
	}
	if free, total := folder.Room(disk.cfg.FS, disk.cfg.Dir); total > 0 && int64(free) < bytes+snapshotMargin {
		return fmt.Errorf("replica: a snapshot takes %d bytes, and the disk has %d free (delete entries, or enlarge the disk)", bytes, free)
	}
	return nil
}
