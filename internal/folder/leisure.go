package folder

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/pace"
)

const (
	tableSuffix = ".sst"
	// smallTable is how many bytes of a table are written before its first rest.
	smallTable = 256 << 10
	// tablePatience bounds the rests of one table.
	tablePatience = 3 * time.Second
	// leisureEvery is how often the writer of a table looks whether Pebble has fallen behind.
	leisureEvery = 100 * time.Millisecond
	// Pebble is behind if more write buffers exist than the one that is filled and the one that
	// is flushed; or more sublevels than spareSublevels beyond what begins a
	// compaction; or if more than maxDebt bytes wait to be compacted.
	usualMemTables = 2
	spareSublevels = 2
	maxDebt        = 1 << 30
)

// leisure paces Pebble's flushes and compactions for as long as they keep up with the writes.
type leisure struct {
	db        atomic.Pointer[pebble.DB] // nil while it opens
	buffered  uint64                    // the most bytes of write buffers, and
	sublevels int32                     // sublevels, with which it is not behind; set before db
	hurries   atomic.Int32              // callers who wait for tables
}

// begin is called when the database is open.
func (l *leisure) begin(db *pebble.DB, o *pebble.Options) {
	l.buffered, l.sublevels = usualMemTables*o.MemTableSize, int32(o.L0CompactionThreshold)+spareSublevels
	l.db.Store(db)
}

// hurry ends the pacing until done is called.
func (l *leisure) hurry() (done func()) {
	l.hurries.Add(1)
	return func() { l.hurries.Add(-1) }
}

// behind reports whether writes would soon have to wait.
func (l *leisure) behind() bool {
	m := l.db.Load().Metrics()
	return m.MemTable.Size > l.buffered || m.Levels[0].Sublevels > l.sublevels || m.Compact.EstimatedDebt > maxDebt
}

// table returns a new file, which is paced if it is a table.
func (l *leisure) table(file vfs.File, name string) vfs.File {
	if l.db.Load() == nil || !strings.HasSuffix(name, tableSuffix) {
		return file
	}
	return &pacedTable{File: file, of: l, job: pace.Begin(tablePatience)}
}

// pacedTable is a table that is being written. Once there is a hurry, that lasts to its end.
type pacedTable struct {
	vfs.File
	of      *leisure
	job     pace.Job
	bytes   int
	looked  time.Time // whether Pebble is behind
	hurried bool
}

func (t *pacedTable) Write(p []byte) (int, error) {
	if t.bytes += len(p); t.bytes > smallTable && !t.hurries() {
		t.job.Step()
	}
	return t.File.Write(p)
}

func (t *pacedTable) hurries() bool {
	t.hurried = t.hurried || t.of.hurries.Load() > 0
	if !t.hurried && time.Since(t.looked) >= leisureEvery {
		t.hurried, t.looked = t.of.behind(), time.Now()
	}
	return t.hurried
}
