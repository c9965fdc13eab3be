package folder

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func setMebibytes(t *testing.T, f *Folder, n int) {
	t.Helper()
	for i := range n {
		if err := set(f, strconv.Itoa(i), strings.Repeat("x", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
}

// Tables take their time only while the database keeps up and nobody waits for them.
func TestUpkeepHurriesWhenItMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := Open(config(vfs.NewMem()), &pebble.Options{MemTableSize: 64 << 20, L0CompactionThreshold: 100, L0StopWritesThreshold: 100})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, f)
		u := f.guard.upkeep
		after := func(what string, pause time.Duration, mebibytes int, want ...chore) {
			t.Helper()
			setMebibytes(t, f, mebibytes)
			time.Sleep(pause)
			for c := range chores {
				if got := u.hurry(c); got != slices.Contains(want, c) {
					t.Errorf("%s: hurry of chore %d is %v", what, c, got)
				}
			}
		}
		after("few writes", floodTime, 1)
		after("a flood", floodTime, 1+floodRate>>20*int(floodTime/time.Second), flushing, compacting, deleting)
		after("the flood is over", floodTime, 0)
		_ = u.await(func() error { after("somebody waits", 0, 0, flushing, compacting, deleting); return nil })()
		after("nobody waits", time.Second, 0)
		u.unflushedMost = 1 << 20
		after("much is not flushed", time.Second, 2, flushing)
		if err := f.Flush(); err != nil {
			t.Fatal(err)
		}
		u.sublevelsMost = 0
		after("level 0 is deep", time.Second, 0, compacting)
	})
}

// watchedFS counts the tables that upkeep takes for those of flushes and of compactions.
type watchedFS struct {
	vfs.FS
	flushed, compacted atomic.Int32
}

func (w *watchedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == flushCategory {
		w.flushed.Add(1)
	}
	return w.FS.Create(name, category)
}

func (w *watchedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := w.FS.Open(name, opts...)
	if _, paced := new(upkeep).opened(f, name, opts).(*compacted); paced {
		w.compacted.Add(1)
	}
	return f, err
}

// Upkeep knows flushes and compactions by how Pebble opens their files, and takes no walk over
// the rows for one: a cold start must not rest.
func TestUpkeepKnowsItsFiles(t *testing.T) {
	fs := &watchedFS{FS: vfs.NewMem()}
	options := &pebble.Options{MemTableSize: 64 << 20, DisableAutomaticCompactions: true}
	options.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	f, err := Open(config(fs), options)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, f)
	for range 2 {
		for i := range 512 {
			if err := set(f, strconv.Itoa(i), strings.Repeat("x", 4<<10)); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	rows, err := f.DB().NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for more := rows.First(); more; {
		more = rows.Next()
	}
	if err := rows.Close(); err != nil || fs.flushed.Load() == 0 || fs.compacted.Load() > 0 {
		t.Fatalf("after flushes and a walk: %d flushed, %d compacted, %v", fs.flushed.Load(), fs.compacted.Load(), err)
	}
	flushed := fs.flushed.Load()
	if err := f.DB().Compact(t.Context(), []byte("0"), []byte("a"), false); err != nil || fs.flushed.Load() != flushed || fs.compacted.Load() == 0 {
		t.Errorf("after a compaction: %d more flushed, %d compacted, %v", fs.flushed.Load()-flushed, fs.compacted.Load(), err)
	}
}
