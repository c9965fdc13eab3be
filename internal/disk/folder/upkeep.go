package folder

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	tableSuffix = ".sst"
	// flushCategory is what Pebble calls the tables that it makes of its memory.
	flushCategory vfs.DiskWriteCategory = "pebble-memtable-flush"
	// tablePatience bounds the rests while one table is flushed or compacted, and deletionPatience
	// while it is removed: Pebble reports a disk as slow that takes five seconds for that.
	tablePatience    = 20 * time.Second
	deletionPatience = 4 * time.Second
	// floodRate is from how many bytes a second the writes to a database leave no time for rests.
	// It is taken over floodTime, so that a burst is no flood.
	floodRate = 32 << 20
	floodTime = 5 * time.Second
	// lateSublevels is by how many level 0 may outgrow what starts a compaction.
	lateSublevels = 8
	// lateBytes is how much may wait to be removed.
	lateBytes = 1 << 30
	// backlogEvery is how often the database is asked how far behind it is.
	backlogEvery = 200 * time.Millisecond
)

// chore is one kind of upkeep. Each hurries only when it is behind itself.
type chore int

const (
	flushing chore = iota
	compacting
	deleting
	chores
)

// upkeep lets flushes, compactions and the removal of tables give way to requests, for as long as
// no write will have to wait for them.
type upkeep struct {
	unflushedMost uint64
	sublevelsMost int32

	// Compactions rest where they read, because one that drops rows writes nothing. They have one
	// job for all their tables: each of several would take the rests of the others for work.
	reading sync.Mutex // held during a rest
	reads   pace.Job

	mu      sync.Mutex
	db      *pebble.DB // nil until it is open
	awaited int        // by so many callers
	looked  time.Time
	behind  [chores]bool
	counted time.Time
	written uint64 // to the write-ahead log, when it was counted
	flooded bool
}

// newUpkeep also sets o up, so that only compactions open tables for reading in sequence.
func newUpkeep(o *pebble.Options) *upkeep {
	o.Local.ReadaheadConfig = objstorageprovider.NewReadaheadConfig()
	o.Local.ReadaheadConfig.Set(objstorageprovider.FadviseSequential, objstorageprovider.SysReadahead)
	return &upkeep{
		unflushedMost: o.MemTableSize * 7 / 4, // the one that is flushed, and most of the next
		sublevelsMost: int32(o.L0CompactionThreshold + lateSublevels),
	}
}

// begin is called when the database is open.
func (u *upkeep) begin(db *pebble.DB) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.db = db
}

func (u *upkeep) job(c chore, patience time.Duration) pace.Job {
	return pace.Spare(patience, func() bool { return u.hurry(c) })
}

// writing returns the job of writing a file. It rests only in a flush.
func (u *upkeep) writing(category vfs.DiskWriteCategory) pace.Job {
	if category != flushCategory {
		return pace.Job{}
	}
	return u.job(flushing, tablePatience)
}

// removing returns the job of removing a file. It rests only if that is a table.
func (u *upkeep) removing(name string) pace.Job {
	if !strings.HasSuffix(name, tableSuffix) {
		return pace.Job{}
	}
	return u.job(deleting, deletionPatience)
}

// opened returns a file that rests between reads if it is a table of a compaction, and else f.
func (u *upkeep) opened(f vfs.File, name string, opts []vfs.OpenOption) vfs.File {
	if !strings.HasSuffix(name, tableSuffix) || !slices.Contains(opts, vfs.SequentialReadsOption) {
		return f
	}
	job := u.job(compacting, tablePatience)
	u.reading.Lock()
	defer u.reading.Unlock()
	u.reads = job
	return &compacted{f, u}
}

// compacted is a table that a compaction reads.
type compacted struct {
	vfs.File
	upkeep *upkeep
}

func (f *compacted) ReadAt(p []byte, offset int64) (int, error) {
	f.upkeep.reading.Lock()
	f.upkeep.reads.Step()
	f.upkeep.reading.Unlock()
	return f.File.ReadAt(p, offset)
}

// await runs call, which waits for tables, without their rests.
func (u *upkeep) await(call func() error) func() error {
	return func() error {
		u.count(1)
		defer u.count(-1)
		return call()
	}
}

func (u *upkeep) count(callers int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.awaited += callers
}

// hurry is called by Pebble's goroutines, without its locks. Closing is awaited, so the database
// is open while it is asked.
func (u *upkeep) hurry(c chore) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.db == nil || u.awaited > 0 {
		return true
	}
	if now := time.Now(); now.Sub(u.looked) >= backlogEvery {
		m := u.db.Metrics()
		u.looked, u.behind = now, [chores]bool{
			flushing:   m.WAL.Size > u.unflushedMost,
			compacting: m.Levels[0].Sublevels > u.sublevelsMost,
			deleting:   m.Table.ObsoleteSize > lateBytes,
		}
		if passed := now.Sub(u.counted); passed >= floodTime {
			u.flooded = float64(m.WAL.BytesIn-u.written) > floodRate*passed.Seconds()
			u.counted, u.written = now, m.WAL.BytesIn
		}
	}
	return u.behind[c] || u.flooded
}
