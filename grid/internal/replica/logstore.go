package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

const (
	// DefaultMemTableBytes is large enough that most log entries are truncated before they reach an
	// sstable. It is no larger because two memtables stay on the heap once they have grown to this
	// size, even on a lightly loaded member.
	DefaultMemTableBytes = 32 << 20
	// DefaultLogCacheBytes is small because the log is written once and read back from memory: see
	// DefaultRecentBytes. Pebble charges its memtables to the cache, so the value includes two of
	// them.
	DefaultLogCacheBytes = 2*DefaultMemTableBytes + 8<<20
	// DefaultRecentEntries covers the reads for followers that keep up: a few requests of 64
	// entries each in flight.
	DefaultRecentEntries = 1024
	// DefaultRecentBytes limits the same cache by size, per group.
	DefaultRecentBytes = 8 << 20
)

const (
	memTablesMax      = 4         // memtables in memory before writes stall
	l0CompactAt       = 32        // twice the L0 sublevels that trigger a compaction; late, so that most entries are deleted by then
	l0FilesAt         = 256       // L0 tables (2 MiB each) that also trigger one; bounds the space held by deleted entries
	l0StopAt          = 1000      // L0 sublevels that stall writes; in practice the memtable limit applies first
	compactionsMax    = 2         // concurrent compactions
	backgroundSyncs   = 512 << 10 // bytes between the background syncs that keep a foreground sync short
	openFilesMax      = 256
	deletesPerBatch   = 4096 // keys; about 64 KiB of batch
	metaNameLenMax    = 256
	metaValueBytesMax = 64 << 10
)

// ErrStorageClosed is returned by every operation on a closed LogStorage.
var ErrStorageClosed = errors.New("replica: log storage is closed")

// ErrNoMeta is returned by Meta for a name that was never set.
var ErrNoMeta = errors.New("replica: no such member record")

// LogStorageConfig configures a member's LogStorage.
type LogStorageConfig struct {
	// Dir is the directory, which is created if it is missing. It must contain nothing else.
	Dir string
	// FS is the file system; nil means the operating system's.
	FS vfs.FS
	// Logger receives messages for operators; nil discards them.
	Logger *slog.Logger
	// OnFatal is called exactly once, with an error that matches ErrStorageFailed, when a write, a
	// sync or a background task fails, for example on a broken or full disk or a corrupt file.
	// Every operation fails from then on. OnFatal should terminate the process. It may run with the
	// storage's locks held, so it must neither panic nor call into the LogStorage. If it is nil,
	// the process panics.
	OnFatal func(error)
	// OnSync receives the duration of each log append, including its fsync. It is called
	// concurrently and must not block. It may be nil.
	OnSync func(time.Duration)
	// MemTableBytes is the size of one memtable, of which up to four exist; default
	// DefaultMemTableBytes.
	MemTableBytes uint64
	// CacheBytes is the size of the block cache for all groups; default DefaultLogCacheBytes.
	CacheBytes int64
	// RecentEntries and RecentBytes limit each group's in-memory cache of its newest entries;
	// defaults DefaultRecentEntries and DefaultRecentBytes.
	RecentEntries int
	RecentBytes   int64
}

func (c LogStorageConfig) withDefaults() (LogStorageConfig, error) {
	if c.Dir == "" {
		return c, errors.New("replica: LogStorageConfig.Dir is empty")
	}
	if c.MemTableBytes == 0 {
		c.MemTableBytes = DefaultMemTableBytes
	}
	if c.CacheBytes == 0 {
		c.CacheBytes = DefaultLogCacheBytes
	}
	if c.RecentEntries == 0 {
		c.RecentEntries = DefaultRecentEntries
	}
	if c.RecentBytes == 0 {
		c.RecentBytes = DefaultRecentBytes
	}
	if c.CacheBytes < 0 || c.RecentEntries < 1 || c.RecentBytes < 1 {
		return c, errors.New("replica: LogStorageConfig has a negative size")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// LogStorage stores the raft logs, votes and terms of all groups of one member, and the member's
// identity records, in one Pebble database. They all share one write-ahead log and one set of
// files.
//
// A write that has returned survives a crash of the process or the machine. The first disk error
// fails the storage permanently (see LogStorageConfig.OnFatal): after a failed fsync the disk's
// content is unknown, and a retry would only appear to succeed.
//
// All methods are safe for concurrent use.
type LogStorage struct {
	cfg    LogStorageConfig
	folder *folder.Folder
	db     *pebble.DB // owned by folder
	spans  tableSplitter

	// closeMu is read-locked by every operation and write-locked by Close, so that Pebble is never
	// used after Close.
	closeMu sync.RWMutex
	closed  bool

	mu struct {
		sync.Mutex
		groups map[uint32]*GroupLog
	}
}

// OpenLogStorage opens or creates the log storage in cfg.Dir. It fails with ErrLocked if the
// directory is in use. If this release cannot use the directory, it fails with ErrNewerFormat or
// ErrNotLogFolder and leaves the directory untouched. If the disk fails, it calls cfg.OnFatal and
// returns ErrStorageFailed.
func OpenLogStorage(cfg LogStorageConfig) (*LogStorage, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &LogStorage{cfg: cfg}
	s.mu.groups = map[uint32]*GroupLog{}
	options := logPebbleOptions(&cfg)
	options.Experimental.SpanPolicyFunc = s.spans.end
	s.folder, err = folder.Open(folder.Config{
		Name: "log storage", Dir: cfg.Dir, Format: logFormat, FS: cfg.FS, CacheBytes: cfg.CacheBytes, Logger: cfg.Logger, OnFatal: cfg.OnFatal,
	}, options)
	switch {
	case errors.Is(err, folder.ErrDamaged):
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case err != nil:
		return nil, fmt.Errorf("replica: open log storage: %w", err)
	}
	s.db = s.folder.DB()
	return s, nil
}

// logPebbleOptions is no method, so that the types of the API do not reach those of Pebble: see package weight.
func logPebbleOptions(c *LogStorageConfig) *pebble.Options {
	return &pebble.Options{
		MemTableSize:                c.MemTableBytes,
		MemTableStopWritesThreshold: memTablesMax,
		L0CompactionThreshold:       l0CompactAt,
		L0CompactionFileThreshold:   l0FilesAt,
		L0StopWritesThreshold:       l0StopAt,
		CompactionConcurrencyRange:  func() (int, int) { return 1, compactionsMax },
		MaxOpenFiles:                min(openFilesMax, fdlimit.LogFiles.Size()),
		BytesPerSync:                backgroundSyncs,
		WALBytesPerSync:             backgroundSyncs,
	}
}

// Reclaim gives the space of truncated entries back to the file system. It blocks until that is done or ctx ends.
func (s *LogStorage) Reclaim(ctx context.Context) error {
	if err := s.use(); err != nil {
		return err
	}
	defer s.closeMu.RUnlock()
	return s.folder.Reclaim(ctx)
}

// use read-locks closeMu and checks that the storage is usable. The caller must call
// s.closeMu.RUnlock if and only if the error is nil.
func (s *LogStorage) use() error {
	s.closeMu.RLock()
	err := s.folder.Err()
	if err == nil && s.closed {
		err = ErrStorageClosed
	}
	if err != nil {
		s.closeMu.RUnlock()
	}
	return err
}

// commit applies batch and takes ownership of it. If durable is set, it returns only once the
// write-ahead log is synced up to and including the batch. Every error is a StorageFailedError.
func (s *LogStorage) commit(batch *pebble.Batch, durable bool) error {
	return s.folder.Commit(batch, durable)
}

// get returns a copy of the verified body stored under key, or pebble.ErrNotFound.
func (s *LogStorage) get(key []byte) ([]byte, error) {
	value, closer, err := s.db.Get(key)
	if err != nil {
		return nil, err
	}
	body, err := openValue(key, value)
	if err == nil {
		body = append([]byte{}, body...)
	}
	return body, errors.Join(err, closer.Close())
}

// put stores body under key, durably.
func (s *LogStorage) put(key, body []byte) error { return s.write(key, body, true) }

func (s *LogStorage) write(key, body []byte, durable bool) error {
	batch := s.db.NewBatch()
	if err := batch.Set(key, sealValue(key, body), nil); err != nil {
		return err
	}
	return s.commit(batch, durable)
}

// Meta returns the member record called name, or ErrNoMeta. The caller owns the bytes.
func (s *LogStorage) Meta(name string) ([]byte, error) {
	if err := s.use(); err != nil {
		return nil, err
	}
	defer s.closeMu.RUnlock()
	body, err := s.get(namedKey(memberGroup, kindMeta, name))
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return nil, fmt.Errorf("%w: %q", ErrNoMeta, name)
	case err != nil:
		return nil, &CorruptError{Group: memberGroup, Record: "member record " + name, Reason: err.Error()}
	}
	return body, nil
}

// SetMeta stores value as the member record called name and returns once it is durable. Member
// records hold what the member needs before any group starts: its id, its incarnation and its start
// count.
func (s *LogStorage) SetMeta(name string, value []byte) error {
	if len(name) == 0 || len(name) > metaNameLenMax || len(value) > metaValueBytesMax {
		return fmt.Errorf("replica: member record %.32q: name must be 1 to %d bytes, value at most %d", name, metaNameLenMax, metaValueBytesMax)
	}
	if err := s.use(); err != nil {
		return err
	}
	defer s.closeMu.RUnlock()
	return s.put(namedKey(memberGroup, kindMeta, name), value)
}

// Group returns the log of group id, which is empty if nothing was stored for it. Calls with the
// same id return the same value until DropGroup. Group reads both ends of the log and returns
// ErrCorrupt if they fail verification.
func (s *LogStorage) Group(id uint32) (*GroupLog, error) {
	if id == memberGroup {
		return nil, fmt.Errorf("replica: group id %d is reserved", id)
	}
	if err := s.use(); err != nil {
		return nil, err
	}
	defer s.closeMu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if g, ok := s.mu.groups[id]; ok {
		return g, nil
	}
	g, err := loadGroupLog(s, id)
	if err != nil {
		return nil, err
	}
	s.mu.groups[id] = g
	return g, nil
}

// Groups returns the ids of all groups that have stored anything, in ascending order.
func (s *LogStorage) Groups() (ids []uint32, err error) {
	if err := s.use(); err != nil {
		return nil, err
	}
	defer s.closeMu.RUnlock()
	iter, err := s.db.NewIter(&pebble.IterOptions{UpperBound: groupPrefix(memberGroup, 0)})
	if err != nil {
		return nil, fmt.Errorf("replica: list groups: %w", err)
	}
	defer func() { err = errors.Join(err, iter.Close()) }()
	for valid := iter.First(); valid; {
		id := keyGroup(iter.Key())
		ids = append(ids, id)
		valid = iter.SeekGE(groupPrefix(id+1, 0))
	}
	return ids, iter.Error()
}

// DropGroup durably deletes everything stored for group id. The caller must have shut down the raft
// instance that used it. Its GroupLog fails with ErrDropped from then on. Dropping a group that
// does not exist does nothing.
func (s *LogStorage) DropGroup(id uint32) error {
	g, err := s.Group(id)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	if g != nil {
		defer g.retire()() // Before closeMu, to keep the lock order of all writers.
	}
	if err := s.use(); err != nil {
		return err
	}
	defer s.closeMu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.groups, id)
	// This is the only place where a range deletion fits: it is rare, and the range is never
	// refilled in bulk.
	batch := s.db.NewBatch()
	if err := batch.DeleteRange(groupPrefix(id, 0), groupPrefix(id+1, 0), nil); err != nil {
		return fmt.Errorf("replica: drop group %d: %w", id, err)
	}
	return s.commit(batch, true)
}

// LogStorageStats holds statistics of a LogStorage at one moment.
type LogStorageStats struct {
	DiskBytes     uint64 // all files
	WALBytes      uint64 // the part of DiskBytes that is live write-ahead log
	MemTableBytes uint64
	L0Sublevels   int32 // sorted runs waiting to be merged; grows when compaction falls behind
}

// Stats returns current statistics, or zeros once the storage has failed or is closed.
func (s *LogStorage) Stats() LogStorageStats {
	if s.use() != nil {
		return LogStorageStats{}
	}
	defer s.closeMu.RUnlock()
	m := s.db.Metrics()
	return LogStorageStats{
		DiskBytes:     m.DiskSpaceUsage() - m.WAL.PhysicalSize + max(m.WAL.PhysicalSize, m.WAL.Size), // The file in use is not in PhysicalSize.
		WALBytes:      m.WAL.Size,
		MemTableBytes: m.MemTable.Size,
		L0Sublevels:   m.Levels[0].Sublevels,
	}
}

// Close waits for running operations and closes the directory. Shut down the raft instances that
// use the storage first. Further calls return the same result.
//
// If the storage has failed, Close returns that failure. Unless the failure was only corrupt data,
// the directory then stays locked until the process exits, because goroutines of the failed storage
// may still write to it.
func (s *LogStorage) Close() error {
	if !s.folder.Sound() {
		return s.folder.Close() // Skip closeMu: a reader may be stuck on a lock inside the failed Pebble.
	}
	s.closeMu.Lock()
	defer s.closeMu.Unlock()
	s.closed = true
	return s.folder.Close()
}
