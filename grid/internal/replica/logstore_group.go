package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

var (
	// ErrLogGap is returned for an append that does not continue the log and for a deletion from
	// its middle. A log must be contiguous.
	ErrLogGap = errors.New("replica: log would have a hole")
	// ErrDropped is returned by a GroupLog whose group was dropped.
	ErrDropped = errors.New("replica: group was dropped")
)

var (
	_ raft.LogStore               = (*GroupLog)(nil)
	_ raft.MonotonicLogStore      = (*GroupLog)(nil)
	_ raft.CommitTrackingLogStore = (*GroupLog)(nil)
	_ raft.StableStore            = (*GroupLog)(nil)
)

// GroupLog is the durable log, term and vote of one group. It implements raft.LogStore and
// raft.StableStore on the member's LogStorage.
//
// The log is one contiguous range of indexes. StoreLogs appends to it and returns once the entries
// are on disk. The newest entries are also cached in memory for replication and Apply. GetLog only
// reads from Pebble at startup and for a follower that is far behind, and then it reads ahead.
//
// Raft calls it from its main goroutine (append, truncate the end), from its snapshot goroutine
// (truncate the front) and from one goroutine per follower (read). Writers are serialized by write,
// which is held during disk I/O. Readers only need mu.
type GroupLog struct {
	stableStore

	write   chan struct{} // one-slot semaphore for writers; acquired before mu
	dropped bool          // guarded by write

	appending atomic.Pointer[time.Time]   // start of the append in progress; nil if none
	pending   atomic.Pointer[pendingSync] // the last storeAsync; nil if there has been none

	mu struct {
		sync.RWMutex
		first, last uint64 // 0, 0 when the log is empty
		recent      entryRing
		ahead       readAhead
		commit      uint64 // as stored with the newest entry
		staged      uint64 // to be stored with the next entries, if hasStaged
		hasStaged   bool
		covered     uint64 // index of the snapshot that raft starts from: see AlignLog
	}
}

// loadGroupLog reads the ends of the log of group id.
func loadGroupLog(s *LogStorage, id uint32) (g *GroupLog, err error) {
	g = &GroupLog{stableStore: stableStore{storage: s, group: id}, write: make(chan struct{}, 1)}
	if err := g.loadVote(); err != nil {
		return nil, s.newerVote(id, err)
	}
	first, err := g.loadFirst()
	if err != nil || first == 0 {
		return g, err
	}
	// The lower bound keeps the iterator away from the tombstones of truncated entries.
	iter, err := s.db.NewIter(&pebble.IterOptions{LowerBound: logKey(id, first), UpperBound: groupPrefix(id, kindLog+1)})
	if err != nil {
		return nil, fmt.Errorf("replica: open log of group %d: %w", id, err)
	}
	defer func() { err = errors.Join(err, iter.Close()) }()
	if !iter.First() || keyIndex(iter.Key()) != first {
		return nil, errors.Join(g.corrupt(first, "first entry is missing"), iter.Error())
	}
	if !iter.Last() {
		return nil, fmt.Errorf("replica: open log of group %d: %w", id, iter.Error())
	}
	last := keyIndex(iter.Key())
	newest, err := g.decode(iter.Key(), iter.Value())
	if err != nil {
		return nil, err
	}
	g.mu.first, g.mu.last, g.mu.commit = first, last, min(newest.commit, last)
	return g, nil
}

// loadFirst returns the stored index of the first entry, 0 for an empty log.
func (g *GroupLog) loadFirst() (uint64, error) {
	body, err := g.storage.get(groupPrefix(g.group, kindFirst))
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return 0, nil
	case err == nil && len(body) != 8:
		err = errEntryTruncated
	}
	if err != nil {
		return 0, &CorruptError{Group: g.group, Record: "first index", Reason: err.Error()}
	}
	return binary.BigEndian.Uint64(body), nil
}

// FirstIndex returns the index of the oldest entry, 0 if there is none.
func (g *GroupLog) FirstIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.mu.first, nil
}

// LastIndex returns the index of the newest entry, 0 if there is none.
func (g *GroupLog) LastIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.mu.last, nil
}

// IsMonotonic tells raft that the log cannot have gaps, so that raft empties it after installing a
// snapshot.
func (g *GroupLog) IsMonotonic() bool { return true }

// GetLog fills log with the entry at index, or returns raft.ErrLogNotFound. A missing or corrupt
// entry within the log yields a CorruptError and fails the storage: see LogStorage.Damaged. The
// bytes of log may be shared with other readers and must not be modified.
func (g *GroupLog) GetLog(index uint64, log *raft.Log) error {
	return g.storage.failIfCorrupt(g.read(index, log))
}

func (g *GroupLog) read(index uint64, log *raft.Log) error {
	held, err := g.recentEntry(index, log)
	if held || err != nil {
		return err
	}
	if err := g.storage.use(); err != nil {
		return err
	}
	defer g.storage.closeMu.RUnlock()
	g.mu.RLock()
	last, cuts := g.mu.last, g.mu.ahead.generation
	g.mu.RUnlock()
	run, err := g.scan(index, last)
	if err != nil {
		return err
	}
	if !run.get(index, log) {
		// The entry was either truncated since the check above, or is lost.
		if _, err := g.recentEntry(index, log); err != nil {
			return err
		}
		return g.corrupt(index, "entry is missing")
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.ahead.generation == cuts {
		g.mu.ahead.keep(run)
	}
	return nil
}

// recentEntry fills log if the entry is in memory. The error is raft.ErrLogNotFound if it is outside of the log.
func (g *GroupLog) recentEntry(index uint64, log *raft.Log) (held bool, err error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if index == 0 || index < g.mu.first || index > g.mu.last {
		return false, raft.ErrLogNotFound
	}
	return g.mu.recent.get(index, log) || g.mu.ahead.get(index, log), nil
}

func (g *GroupLog) decode(key, value []byte) (storedEntry, error) {
	index := keyIndex(key)
	body, err := openValue(key, value)
	if err != nil {
		return storedEntry{}, g.corrupt(index, err.Error())
	}
	e, err := decodeEntryBody(body)
	if errors.Is(err, errEntryFormat) {
		return storedEntry{}, newerRecord(g.group, fmt.Sprintf("log entry %d", index), body[0], entryFormat)
	}
	if err != nil {
		return storedEntry{}, g.corrupt(index, err.Error())
	}
	e.Index = index
	return e, nil
}

func (g *GroupLog) corrupt(index uint64, reason string) error {
	return &CorruptError{Group: g.group, Index: index, Record: "log entry", Reason: reason}
}

// StoreLog is StoreLogs of one entry.
func (g *GroupLog) StoreLog(log *raft.Log) error { return g.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends logs atomically and returns once they are on disk. It fails with ErrLogGap
// unless they continue the log; an empty log accepts any first index. The entries' bytes are
// retained in memory and must not be modified afterwards.
func (g *GroupLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	a, err := g.beginAppend(logs)
	if err != nil {
		return err
	}
	defer a.end()
	if err := g.storage.commit(a.batch, true); err != nil {
		return err
	}
	g.publishAppend(logs, a.commit)
	return nil
}

// beginWrite acquires the write semaphore and returns the function that releases it.
func (g *GroupLog) beginWrite() (done func(), err error) {
	g.write <- struct{}{}
	if g.dropped {
		err = fmt.Errorf("%w: %d", ErrDropped, g.group)
	} else {
		err = g.storage.use()
	}
	if err != nil {
		<-g.write
		return nil, err
	}
	return func() { g.storage.closeMu.RUnlock(); <-g.write }, nil
}

// checkContinues reports whether logs are consecutive and follow last.
func checkContinues(last uint64, logs []*raft.Log) error {
	next := last + 1
	if last == 0 {
		next = max(logs[0].Index, 1)
	}
	for _, log := range logs {
		if log.Index != next {
			return fmt.Errorf("index %d where %d must follow", log.Index, next)
		}
		next++
	}
	return nil
}

// commitFor returns the commit index to store with entries up to newest: the staged index, capped
// at newest.
func (g *GroupLog) commitFor(newest uint64) uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.mu.hasStaged {
		return min(g.mu.staged, newest)
	}
	return g.mu.commit
}

func (g *GroupLog) appendBatch(logs []*raft.Log, commit uint64) (*pebble.Batch, error) {
	batch := g.storage.db.NewBatch()
	if g.mu.last == 0 {
		if err := g.setFirst(batch, logs[0].Index); err != nil {
			return nil, err
		}
	}
	for _, log := range logs {
		e := storedEntry{Log: *log, commit: commit}
		op := batch.SetDeferred(logKeyLen, checksumLen+entryBodyLen(&e))
		copy(op.Key, logKey(g.group, log.Index))
		putEntryValue(op.Value, op.Key, &e)
		if err := op.Finish(); err != nil {
			return nil, fmt.Errorf("replica: append to log of group %d: %w", g.group, err)
		}
	}
	return batch, nil
}

func (g *GroupLog) setFirst(batch *pebble.Batch, index uint64) error {
	key := groupPrefix(g.group, kindFirst)
	return batch.Set(key, sealValue(key, binary.BigEndian.AppendUint64(nil, index)), nil)
}

func (g *GroupLog) publishAppend(logs []*raft.Log, commit uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.first == 0 {
		g.mu.first = logs[0].Index
	}
	g.mu.last = logs[len(logs)-1].Index
	g.mu.commit, g.mu.hasStaged = commit, false
	for _, log := range logs {
		g.mu.recent.push(log)
	}
}

// StageCommitIndex keeps index to be stored, atomically, with the entries of the next StoreLogs.
func (g *GroupLog) StageCommitIndex(index uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.staged, g.mu.hasStaged = index, true
	return nil
}

// CommittedIndex returns the commit index stored with the newest entry, 0 if there is none, never above LastIndex. All entries up
// to it were committed.
func (g *GroupLog) CommittedIndex() uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return min(g.mu.commit, g.mu.last)
}

// GetCommitIndex returns the index up to which raft may apply entries during startup. That is
// CommittedIndex, lowered where necessary by restorableCommit. AlignLog must be called first.
func (g *GroupLog) GetCommitIndex() (uint64, error) {
	g.mu.RLock()
	covered := g.mu.covered
	g.mu.RUnlock()
	return restorableCommit(g, covered, g.CommittedIndex())
}

func (g *GroupLog) appendingSince() time.Time {
	if since := g.appending.Load(); since != nil {
		return *since
	}
	return time.Time{}
}

func (g *GroupLog) setCovered(index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.covered = index
}

// DeleteRange removes the entries from lo to hi inclusive. The range must include one end of the
// log, and indexes beyond the ends are ignored.
//
// Entries are deleted individually in bounded batches, starting at that end, so the log stays
// contiguous after a crash between batches. Truncating the front does not wait for the disk: if a
// crash undoes it, the entries that reappear are covered by a snapshot anyway. Truncating the end
// is durable on return.
func (g *GroupLog) DeleteRange(lo, hi uint64) error {
	done, err := g.beginWrite()
	if err != nil {
		return err
	}
	defer done()
	first, last := g.mu.first, g.mu.last
	lo, hi = max(lo, first), min(hi, last)
	switch {
	case last == 0 || lo > hi:
		return nil
	case lo == first:
		g.publishFrontCut(hi)
		return g.deleteFront(lo, hi, hi == last)
	case hi == last:
		g.publishTailCut(lo)
		return g.deleteTail(lo, hi)
	}
	return fmt.Errorf("%w: group %d: delete %d to %d of %d to %d", ErrLogGap, g.group, lo, hi, first, last)
}

// publishFrontCut hides the entries up to hi from readers before they are deleted from Pebble, so
// that a reader that misses an entry can tell truncation from data loss.
func (g *GroupLog) publishFrontCut(hi uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.storage.spans.cut(g.group, hi+1)
	g.mu.recent.dropThrough(hi)
	g.mu.ahead.invalidate()
	g.mu.first = hi + 1
	if hi == g.mu.last {
		g.mu.first, g.mu.last, g.mu.commit = 0, 0, 0
	}
}

// publishTailCut does the same for the entries from lo, which is above first.
func (g *GroupLog) publishTailCut(lo uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.recent.dropFrom(lo)
	g.mu.ahead.invalidate()
	g.mu.last = lo - 1
	g.mu.commit = min(g.mu.commit, g.mu.last)
}

// deleteFront deletes lo to hi in ascending order. all means that hi is the last entry, so the log
// becomes empty.
func (g *GroupLog) deleteFront(lo, hi uint64, all bool) error {
	for from := lo; from <= hi; from += deletesPerBatch {
		to := min(hi, from+deletesPerBatch-1)
		batch, err := g.deleteBatch(from, to)
		if err != nil {
			return err
		}
		if all && to == hi {
			err = batch.Delete(groupPrefix(g.group, kindFirst), nil)
		} else {
			err = g.setFirst(batch, to+1)
		}
		if err != nil {
			return fmt.Errorf("replica: truncate log of group %d: %w", g.group, err)
		}
		if err := g.storage.commit(batch, all && to == hi); err != nil {
			return err
		}
	}
	return nil
}

// deleteTail deletes lo to hi, the last entry, in descending order. The sync of the last batch
// covers the earlier ones.
func (g *GroupLog) deleteTail(lo, hi uint64) error {
	for to := hi; ; to -= deletesPerBatch {
		from := lo
		if to-lo >= deletesPerBatch {
			from = to - deletesPerBatch + 1
		}
		batch, err := g.deleteBatch(from, to)
		if err != nil {
			return err
		}
		if err := g.storage.commit(batch, from == lo); err != nil || from == lo {
			return err
		}
	}
}

func (g *GroupLog) deleteBatch(from, to uint64) (*pebble.Batch, error) {
	batch := g.storage.db.NewBatch()
	for index := from; index <= to; index++ {
		if err := batch.Delete(logKey(g.group, index), nil); err != nil {
			return nil, fmt.Errorf("replica: truncate log of group %d: %w", g.group, err)
		}
	}
	return batch, nil
}

// retire makes all later writes fail with ErrDropped and empties the log for readers. It blocks
// writers until release is called.
func (g *GroupLog) retire() (release func()) {
	g.write <- struct{}{}
	g.dropped = true
	g.stableStore.retire()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.first, g.mu.last, g.mu.commit = 0, 0, 0
	g.mu.recent = entryRing{}
	g.mu.ahead.invalidate()
	return func() { <-g.write }
}
