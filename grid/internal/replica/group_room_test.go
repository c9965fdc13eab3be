package replica

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The log that stays after a snapshot is bounded in bytes if entries are large, and in entries if they are small.
func TestTrailingLogFollowsTheSizeOfEntries(t *testing.T) {
	for entryBytes, want := range map[int64]uint64{100: trailingEntries, 256 << 10: 128, 16 << 20: minTrailingEntries} {
		g := &Group{cfg: GroupConfig{TrailingBytes: 32 << 20}, machine: &raftFSM{}}
		g.machine.covered.Store(500)
		g.machine.applied.Store(600)
		g.machine.logBytes.Store(100 * entryBytes)
		if got := g.trailing(); got != want {
			t.Errorf("entries of %d bytes: %d are kept, want %d", entryBytes, got, want)
		}
	}
}

// crowdedFS has 100 MiB free.
type crowdedFS struct{ vfs.FS }

func (crowdedFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 100 << 20, TotalBytes: 1 << 30}, nil
}

// A snapshot is put off if it would leave no room for the log.
func TestSnapshotNeedsRoom(t *testing.T) {
	store, err := OpenSnapshotStore(SnapshotStoreConfig{Dir: "snapshots", FS: crowdedFS{vfs.NewMem()}})
	if err != nil {
		t.Fatal(err)
	}
	s := GroupStorage{snapshots: store}
	if err := s.checkRoom(100<<20 - snapshotMargin); err != nil {
		t.Error(err)
	}
	if s.checkRoom(100<<20-snapshotMargin+1) == nil {
		t.Error("a snapshot may fill the disk")
	}
}
