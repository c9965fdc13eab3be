package folder

import (
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/internal/pace"
)

const (
	// tablePatience bounds the rests while one table is written, and deletionPatience while it is
	// removed: Pebble reports a disk as slow that takes five seconds for that.
	tablePatience    = 10 * time.Second
	deletionPatience = 2 * time.Second
	// floodRate is from how many bytes a second the writes to a database leave no time for rests.
	// It is taken over floodTime, so that one large batch is no flood.
	floodRate = 16 << 20
	floodTime = time.Second
	// lateSublevels is by how many level 0 may outgrow what starts a compaction.
	lateSublevels = 4
	// lateBytes is how much may wait to be compacted or removed.
	lateBytes = 1 << 30
	// backlogEvery is how often the database is asked how far behind it is.
	backlogEvery = 200 * time.Millisecond
)

// upkeep lets flushes, compactions and the removal of tables give way to requests, for as long as
// no write will have to wait for them.
type upkeep struct {
	unflushedMost uint64
	sublevelsMost int32

	mu      sync.Mutex
	db      *pebble.DB // nil until it is open
	awaited int        // by so many callers
	looked  time.Time
	behind  bool
	counted time.Time
	written uint64 // to the write-ahead log, when it was counted
	flooded bool
}

func newUpkeep(o *pebble.Options) *upkeep {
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

// job returns the job of a file. It rests only if that is a table.
func (u *upkeep) job(name string, patience time.Duration) pace.Job {
	if !strings.HasSuffix(name, ".sst") {
		return pace.Job{}
	}
	return pace.Spare(patience, u.hurry)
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
func (u *upkeep) hurry() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.db == nil || u.awaited > 0 {
		return true
	}
	if now := time.Now(); now.Sub(u.looked) >= backlogEvery {
		m := u.db.Metrics()
		u.looked, u.behind = now, m.WAL.Size > u.unflushedMost || m.Levels[0].Sublevels > u.sublevelsMost ||
			m.Compact.EstimatedDebt+m.Table.ObsoleteSize > lateBytes
		if passed := now.Sub(u.counted); passed >= floodTime {
			u.flooded = float64(m.WAL.BytesIn-u.written) > floodRate*passed.Seconds()
			u.counted, u.written = now, m.WAL.BytesIn
		}
	}
	return u.behind || u.flooded
}
