package folder

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reclaim drops deleted keys from the tables although nothing more is written, and keeps the others.
func TestReclaimFreesDeletedKeys(t *testing.T) {
	const keys, size = 64, 16 << 10
	f, err := Open(config(vfs.NewMem()), &pebble.Options{DisableAutomaticCompactions: true})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, f)
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	deletes := f.DB().NewBatch()
	for i := range keys {
		if err := set(f, strconv.Itoa(i), string(value)); err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			_ = deletes.Delete([]byte(strconv.Itoa(i)), nil)
		}
	}
	for _, err := range []error{f.Flush(), f.Commit(deletes, true), f.Reclaim(t.Context())} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if left := f.DB().Metrics().Total().TablesSize; left > 2*size || get(t, f, "0") != string(value) {
		t.Errorf("%d bytes of tables for one value of %d", left, size)
	}
}

// crowdedFS reports as much free space as a test says.
type crowdedFS struct {
	vfs.FS
	free atomic.Uint64
}

func (c *crowdedFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: c.free.Load(), TotalBytes: 1 << 30}, nil
}

// No compaction starts while the disk lacks room for it, and they resume when there is room.
func TestCompactionsWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &crowdedFS{FS: vfs.NewMem()}
		cfg := config(disk)
		cfg.CompactionRoom = 100 << 20
		disk.free.Store(99 << 20)
		f, err := Open(cfg, &pebble.Options{L0CompactionThreshold: 2, L0StopWritesThreshold: 100})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, f)
		for range 4 {
			if err := errors.Join(set(f, "key", "value"), f.Reclaim(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		for _, free := range []uint64{99 << 20, 100 << 20} {
			disk.free.Store(free)
			time.Sleep(time.Second)
			if n := f.DB().Metrics().Compact.Count; (n > 0) != (free == 100<<20) {
				t.Errorf("%d compactions with %d bytes free", n, free)
			}
		}
	})
}
