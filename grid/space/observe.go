package space

import (
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// lockBuckets is the size of the counting filter of write locks. With some tens of locks in a
// partition, a few keys in a hundred are reported as locked although they are not.
const lockBuckets = 1024

// readerState is what Apply publishes for readers that run beside it. It is not replicated state,
// and no decision of Apply depends on it.
type readerState struct {
	// commits is raised before and after a transaction over several partitions installs its writes, so
	// it is odd meanwhile, like a seqlock.
	commits atomic.Uint64
	// installs is the same for any command that changes several entries.
	installs atomic.Uint64
	removed  atomic.Uint64 // the last change that removed or hid an entry
	// locks counts the keys that prepared transactions write, and buckets counts them by hash. It is
	// allocated with the first lock.
	locks   atomic.Int32
	buckets atomic.Pointer[[lockBuckets]atomic.Int32]

	// The goroutine that applies owns the rest.
	onePhase bool                   // between beginOnePhase and endOnePhase
	archives []*Snapshot            // open snapshots with archived entries
	notified map[entryKey][]*func() // see Partition.Notify
}

// removing must be called before the removal becomes visible.
func (r *readerState) removing(seq Seq) { r.removed.Store(uint64(seq)) }

// markInstall must be called before and after a command installs the given number of effects.
func (r *readerState) markInstall(effects int) {
	if effects > 1 && !r.onePhase {
		r.installs.Add(1)
	}
}

// beginOnePhase must be called before a one-phase commit installs a write in any of its partitions.
func (r *readerState) beginOnePhase() {
	r.onePhase = true
	r.installs.Add(1)
	r.commits.Add(1)
}

// endOnePhase must be called after it has installed the last one. It does nothing without beginOnePhase.
func (r *readerState) endOnePhase() {
	if r.onePhase {
		r.onePhase = false
		r.commits.Add(1)
		r.installs.Add(1)
	}
}

// loaded offers an entry that has come back from the archive to the snapshots, before a command can
// change it.
func (r *readerState) loaded(id ID, e *Entry) {
	r.dropReleased()
	for _, s := range r.archives {
		s.keepLoaded(id, e)
	}
}

func (r *readerState) dropReleased() {
	r.archives = slices.DeleteFunc(r.archives, func(s *Snapshot) bool { return s.spaces.Load() == nil })
}

func (p *Partition) countWriteLock(key []byte, by int32) {
	if p.readers.buckets.Load() == nil {
		p.readers.buckets.Store(new([lockBuckets]atomic.Int32))
	}
	p.lockBucket(key).Add(by)
	p.readers.locks.Add(by)
}

func (p *Partition) lockBucket(key []byte) *atomic.Int32 {
	return &p.readers.buckets.Load()[maphash.Bytes(p.seed, key)%lockBuckets]
}

// Observation is what a reader needs to tell whether several reads by key belong together.
//
// Deprecated: It is internal to the grid.
type Observation struct {
	Seq     Seq // the last change of the last complete command
	Removed Seq // no change after it has removed an entry, or hidden one
	// Commits changes whenever a transaction over several partitions commits here. It is not comparable
	// between replicas.
	Commits uint64
	// Locked is true if such a transaction is about to write the key. It may also be true if none is.
	Locked bool
	// Installs is odd while a command installs several entries, here or in several partitions, so that only some
	// of them may be visible. It changes when that is complete.
	Installs uint64
}

// Observe returns an observation of a key, or of all keys if key is nil. Any goroutine may call it
// beside a running Apply, and it takes no lock.
func (p *Partition) Observe(key []byte) Observation {
	r := &p.readers
	locked := r.locks.Load() > 0 && (key == nil || p.lockBucket(key).Load() > 0)
	// A commit releases its locks before it installs its writes, so this must be loaded second.
	commits := r.commits.Load()
	return Observation{Seq: p.log.Last(), Removed: Seq(r.removed.Load()), Commits: commits, Locked: locked || commits%2 == 1, Installs: r.installs.Load()}
}

// InDoubt returns the transactions that are prepared here, and the commits that were decided here and
// may still be prepared elsewhere. Only the goroutine that applies may call it.
func (p *Partition) InDoubt() (prepared, committed []TxnID) {
	for id := range cutmap.All(&p.txns.prepared) {
		prepared = append(prepared, id)
	}
	due(&p.txns.open, 1<<63-1, maxOutcomes, func(id TxnID) { committed = append(committed, id) })
	return prepared, committed
}
