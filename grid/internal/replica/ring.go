package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// DefaultRingBytes is the default size limit of an in-memory log.
const DefaultRingBytes = 256 << 20

// ErrRingFull is returned by Ring.StoreLogs when the log would exceed its limit. Nothing has been
// stored. Take a snapshot, so that raft truncates the log.
var ErrRingFull = errors.New("replica: log in memory is full; a snapshot must truncate it first")

var (
	_ raft.LogStore               = (*Ring)(nil)
	_ raft.MonotonicLogStore      = (*Ring)(nil)
	_ raft.CommitTrackingLogStore = (*Ring)(nil)
)

// Ring is the log of a group with memory durability: a raft.LogStore that is lost on restart. A
// member that has lost it must rejoin under a new identity and catch up from the others. The term
// and the vote are stored elsewhere, because losing them would endanger consensus among the other
// replicas too. They are in the group's GroupLog if the member has a data directory, and in a
// MemoryStable otherwise.
//
// The log is limited in bytes. Only raft truncates it, after a snapshot, since only raft knows what
// the followers still need. The owner must therefore monitor Bytes and take a snapshot well below
// Limit; half of Limit leaves room for the entries that arrive meanwhile. It must also keep raft's
// TrailingLogs small enough that this many of the largest entries fit into the other half. At the
// limit StoreLogs fails: a leader steps down, and a follower stops replicating until it has
// truncated its log. An empty log accepts an entry of any size.
//
// All methods are safe for concurrent use.
type Ring struct {
	limit int64

	mu struct {
		sync.RWMutex
		entries   entryRing
		commit    uint64
		staged    uint64
		hasStaged bool
		covered   uint64 // index of the snapshot that raft starts from: see AlignLog
	}
}

// NewRing returns an empty log of at most limit bytes, including the overhead per entry. A limit of
// 0 means DefaultRingBytes.
func NewRing(limit int64) *Ring {
	if limit <= 0 {
		limit = DefaultRingBytes
	}
	return &Ring{limit: limit}
}

// Bytes returns the memory used by the entries.
func (r *Ring) Bytes() int64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.entries.bytes
}

// Limit returns the bound on Bytes.
func (r *Ring) Limit() int64 { return r.limit }

// FirstIndex returns the index of the oldest entry, 0 if there is none.
func (r *Ring) FirstIndex() (uint64, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.entries.first(), nil
}

// LastIndex returns the index of the newest entry, 0 if there is none.
func (r *Ring) LastIndex() (uint64, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.entries.last(), nil
}

// IsMonotonic tells raft that the log cannot have gaps, so that raft empties it after installing a
// snapshot.
func (r *Ring) IsMonotonic() bool { return true }

// GetLog fills log with the entry at index, or returns raft.ErrLogNotFound. The bytes of log are shared with all readers and must
// not be changed.
func (r *Ring) GetLog(index uint64, log *raft.Log) error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.mu.entries.get(index, log) {
		return raft.ErrLogNotFound
	}
	return nil
}

// StoreLog is StoreLogs of one entry.
func (r *Ring) StoreLog(log *raft.Log) error { return r.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends logs atomically. It fails with ErrLogGap unless they continue the log (an empty
// log accepts any first index), and with ErrRingFull unless they fit. The entries' bytes are
// retained and must not be modified afterwards.
func (r *Ring) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	var added int64
	for _, log := range logs {
		added += entryBytes(log)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := checkContinues(r.mu.entries.last(), logs); err != nil {
		return fmt.Errorf("%w: %w", ErrLogGap, err)
	}
	if held := r.mu.entries.bytes; held > 0 && held+added > r.limit {
		return fmt.Errorf("%w: %d bytes held, %d more, limit %d", ErrRingFull, held, added, r.limit)
	}
	for _, log := range logs {
		r.mu.entries.push(log)
	}
	if r.mu.hasStaged {
		r.mu.commit, r.mu.hasStaged = min(r.mu.staged, r.mu.entries.last()), false
	}
	return nil
}

// StageCommitIndex keeps index to take effect with the next StoreLogs.
func (r *Ring) StageCommitIndex(index uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.staged, r.mu.hasStaged = index, true
	return nil
}

// CommittedIndex returns the commit index of the last StoreLogs, never above LastIndex.
func (r *Ring) CommittedIndex() uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return min(r.mu.commit, r.mu.entries.last())
}

// GetCommitIndex is GroupLog.GetCommitIndex, for a raft instance that is restarted within the process.
func (r *Ring) GetCommitIndex() (uint64, error) {
	r.mu.RLock()
	covered := r.mu.covered
	r.mu.RUnlock()
	return restorableCommit(r, covered, r.CommittedIndex())
}

func (r *Ring) appendingSince() time.Time { return time.Time{} }

func (r *Ring) awaitSync(context.Context, uint64) error { return nil }

func (r *Ring) setCovered(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.covered = index
}

// DeleteRange removes the entries from lo to hi inclusive. The range must include one end of the
// log, and indexes beyond the ends are ignored.
func (r *Ring) DeleteRange(lo, hi uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, last := r.mu.entries.first(), r.mu.entries.last()
	lo, hi = max(lo, first), min(hi, last)
	switch {
	case last == 0 || lo > hi:
	case lo == first:
		r.mu.entries.dropThrough(hi)
	case hi == last:
		r.mu.entries.dropFrom(lo)
	default:
		return fmt.Errorf("%w: delete %d to %d of %d to %d", ErrLogGap, lo, hi, first, last)
	}
	r.mu.commit = min(r.mu.commit, r.mu.entries.last())
	return nil
}
