package integration_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// emptyDisk is the real file system, but always reports that it is empty. A member spills nothing to a disk that is
// nearly full, and that of the machine may be.
type emptyDisk struct{ vfs.FS }

func (emptyDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: 1 << 40}, nil
}

// A database is down for so long that its changes exceed memory. They spill to disk, survive a
// restart of the member, and arrive once and in order. Backpressure starts when the disk quota is
// used up too. Once all changes are delivered, the disk space is freed.
func TestBacklogOnDisk(t *testing.T) {
	const memory, disk, size = 512 << 10, 4 << 20, 4 << 10
	db := newJournal()
	config := grid.Config{
		Name: "m1", Dir: t.TempDir(), Partitions: 4, Sinks: map[string]grid.SinkKind{"journal": kind(db)},
		OnFatal: func(err error) { t.Error(err) },
		Tune: func(n *cluster.NodeConfig) {
			n.Logs.FS = emptyDisk{vfs.Default}
			n.RetentionBytes, n.BacklogBytes, n.SpillBytes, n.SnapshotLogBytes = memory/4, memory, disk, 1<<20
		},
	}
	g, err := grid.Open(t.Context(), config)
	must(t, err)
	defer func() { must(t, g.Close()) }()
	must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "journal", Required: true}))
	lines := openLines(t, g, "lines")
	db.down.Store(true)
	text, acked := string(make([]byte, size)), 0
	write := func() error {
		_, err := lines.Write(t.Context(), line{ID: fmt.Sprint(acked), Text: text})
		if err == nil {
			acked++
		}
		return err
	}
	for acked*size < disk/2 {
		must(t, write())
	}
	for _, s := range inspectSinks(t, g) {
		if s.Sink == "db" && (s.BacklogBytes < uint64(acked*size) || s.BacklogBytes > uint64(2*acked*size)) {
			t.Errorf("%d changes of %d bytes are told as %d bytes", acked, size, s.BacklogBytes)
		}
	}
	must(t, g.Close())
	g, err = grid.Open(t.Context(), config)
	must(t, err)
	lines = openLines(t, g, "lines")
	for acked*size < 2*(memory+disk) && err == nil {
		err = write()
	}
	if !errors.Is(err, grid.ErrHeldBack) || acked*size < disk {
		t.Fatalf("after %d writes of %d bytes, with room for %d on disk, the next ends with %v", acked, size, disk, err)
	}
	db.down.Store(false)
	must(t, g.FlushSink(t.Context(), "db"))
	must(t, write())
	must(t, g.FlushSink(t.Context(), "db"))
	db.once(t)
	// Retention keeps memory/4, in chunks of which one is begun for each partition. The
	// rest goes with the next trims, which follow the sink in their own time.
	kept := int64(-1)
	for deadline := time.Now().Add(time.Minute); (kept < memory/8 || kept > memory) && time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		var status struct {
			Log int64 `json:"log_bytes"`
		}
		b, err := g.Node().Inspect(t.Context(), "status")
		must(t, err)
		must(t, json.Unmarshal(b, &status))
		kept = status.Log
	}
	if kept < memory/8 || kept > memory {
		t.Errorf("%d bytes of changes are kept for subscribers, want about %d", kept, memory/4)
	}
	def, err := g.Describe(t.Context(), "lines")
	must(t, err)
	if got := len(db.keys(g.Partitions(), def.ID)); got != acked {
		t.Errorf("the database has %d entries, want %d", got, acked)
	}
	left := -1
	for deadline := time.Now().Add(time.Minute); left != 0 && time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		must(t, write()) // a partition may keep some of the changes on disk for subscribers, until others follow
		runtime.GC()
		files, err := os.ReadDir(filepath.Join(config.Dir, "raft", "spill"))
		must(t, err)
		left = len(files)
	}
	if left != 0 {
		t.Errorf("%d files are left on disk", left)
	}
}

// smallDisk is the real file system, but reports a size of its own, of which the files in dir take their part.
type smallDisk struct {
	vfs.FS
	dir    string
	size   uint64
	opened *atomic.Bool // until then there is much free space, because a new store refuses a disk this small
}

func (d smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if !d.opened.Load() {
		return vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: d.size}, nil
	}
	var used uint64
	err := filepath.WalkDir(d.dir, func(_ string, file fs.DirEntry, _ error) error {
		if file == nil {
			return nil // it has just been removed
		}
		if info, err := file.Info(); err == nil && !file.IsDir() {
			used += uint64(info.Size())
		}
		return nil
	})
	return vfs.DiskUsage{AvailBytes: d.size - min(used, d.size), TotalBytes: d.size, UsedBytes: used}, err
}

// With default settings, an outage of a sink on a small disk ends in backpressure on the sink's spaces. The disk keeps room
// for the other spaces, also after further snapshots of the whole backlog.
func TestBacklogFollowsTheDisk(t *testing.T) {
	const diskSize, size = 128 << 20, 32 << 10
	db, dir := newJournal(), t.TempDir()
	disk := smallDisk{vfs.Default, dir, diskSize, new(atomic.Bool)}
	g, err := grid.Open(t.Context(), grid.Config{
		Name: "m1", Dir: dir, Partitions: 4, Sinks: map[string]grid.SinkKind{"journal": kind(db)}, OnFatal: func(err error) { t.Error(err) },
		Tune: func(n *cluster.NodeConfig) { n.Logs.FS, n.Snapshots.FS, n.HoldBackWait = disk, disk, time.Second },
	})
	must(t, err)
	defer func() { must(t, g.Close()) }()
	disk.opened.Store(true)
	lines, other := openLines(t, g, "lines"), openLines(t, g, "other")
	must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "journal", Required: true, Spaces: []string{"lines"}}))
	db.down.Store(true)

	// Random text does not compress. The pause lets the member measure often enough for so small a disk.
	random, text := rand.NewChaCha8([32]byte{}), make([]byte, size/2)
	write := func(s *grid.Space[line], i int) error {
		_, _ = random.Read(text) // it never fails
		time.Sleep(2 * time.Millisecond)
		_, err := s.Write(t.Context(), line{ID: fmt.Sprint(i % 8), Text: hex.EncodeToString(text)})
		return err
	}
	written := 0
	for ; err == nil && written*size < diskSize; written++ {
		err = write(lines, written)
	}
	if !errors.Is(err, grid.ErrHeldBack) || written*size < diskSize/32 {
		t.Fatalf("write %d ends with %v", written, err)
	}
	for i := range diskSize / 16 / size {
		must(t, write(other, i))
	}

	db.down.Store(false)
	must(t, g.FlushSink(t.Context(), "db"))
	must(t, write(lines, 0))
}

// If one key has filled the backlog, the other partitions do not each add their share to it.
func TestBacklogOfOneKeyLimitsAllPartitions(t *testing.T) {
	const limit, size = 4 << 20, 4 << 10
	db := newJournal()
	config := gridtest.WithConfig(func(c *grid.Config) {
		c.Partitions, c.Sinks = 16, map[string]grid.SinkKind{"journal": kind(db)}
		tune := c.Tune
		c.Tune = func(n *cluster.NodeConfig) {
			if tune != nil {
				tune(n)
			}
			n.BacklogBytes, n.RetentionBytes, n.HoldBackWait = limit, limit/2, -1
		}
	})
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Member(0)
		lines, other := openLines(t, g, "lines"), openLines(t, g, "other")
		must(t, g.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "journal", Required: true, Spaces: []string{"lines"}}))
		db.down.Store(true)
		write := func(s *grid.Space[line], key int) error {
			time.Sleep(20 * time.Millisecond)
			_, err := s.Write(t.Context(), line{ID: fmt.Sprint(key), Text: string(make([]byte, size))})
			return err
		}
		var err error
		for i := 0; err == nil && i < 2*limit/size; i++ {
			err = write(lines, 0)
		}
		written := 0
		for key := 1; key <= limit/size; key++ {
			if write(lines, key) == nil {
				written += size
			}
		}
		if !errors.Is(err, grid.ErrHeldBack) || written > limit/4 {
			t.Errorf("after %v, %d bytes more are written", err, written)
		}
		must(t, write(other, 0))

		db.down.Store(false)
		must(t, g.FlushSink(t.Context(), "db"))
		c.Await("writes resume", func() bool { return write(lines, 0) == nil })
	}, config)
}

// A member whose memory is critical moves most of its changelog to disk, although that is far below the
// backlog limit. A watch still resumes from the oldest change.
func TestCriticalMemorySpillsTheChangelog(t *testing.T) {
	const maxMemory, backlog, size, writes = 1 << 30, 8 << 20, 16 << 10, 192
	var needed atomic.Int64
	config := grid.Config{
		Name: "m1", Dir: t.TempDir(), Partitions: 2, MaxMemory: maxMemory, OnFatal: func(err error) { t.Error(err) },
		Tune: func(n *cluster.NodeConfig) {
			n.Logs.FS = emptyDisk{vfs.Default}
			n.BacklogBytes, n.NeededMemory = backlog, needed.Load
		},
	}
	g, err := grid.Open(t.Context(), config)
	must(t, err)
	defer func() { must(t, g.Close()) }()
	lines := openLines(t, g, "lines")
	w, err := g.Watch(t.Context(), "lines", grid.WatchOptions{Now: true})
	must(t, err)
	for e, err := range w.Events(t.Context()) {
		if must(t, err); e.Kind == grid.SnapshotEnd {
			break
		}
	}
	start := w.Cursor()
	for i := range writes {
		_, err := lines.Write(t.Context(), line{ID: fmt.Sprint(i), Text: string(make([]byte, size))})
		must(t, err)
	}
	spilled := func() (bytes int64) {
		files, err := os.ReadDir(filepath.Join(config.Dir, "raft", "spill"))
		must(t, err)
		for _, f := range files {
			info, err := f.Info()
			must(t, err)
			bytes += info.Size()
		}
		return bytes
	}
	if got := spilled(); got != 0 {
		t.Fatalf("%d bytes are on disk while there is memory for them", got)
	}

	needed.Store(maxMemory)
	for deadline := time.Now().Add(time.Minute); spilled() < writes*size/2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d bytes are on disk", spilled(), writes*size)
		}
	}
	w, err = g.Watch(t.Context(), "lines", grid.WatchOptions{From: start})
	must(t, err)
	keys := map[string]bool{}
	for e, err := range w.Events(t.Context()) {
		must(t, err)
		if e.Kind == grid.Reset {
			t.Fatalf("the watch cannot resume: %s", e.Cause)
		}
		if e.Kind == grid.Written {
			keys[string(e.Entry.Key)] = true
		}
		if len(keys) == writes {
			break
		}
	}
}
