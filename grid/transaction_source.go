package grid

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// txSource is where a run of a transaction reads, and where it commits. A Tx buffers the read set and the writes, and
// leaves everything that depends on the place of the run to its source.
//
//   - gridSource is a run of Transact, and of a handler outside the memory of its group. It reads and commits through the router.
//   - snapshotSource extends that for the retry of a reader, which reads a snapshot of the grid.
//   - stepSource extends it for a step of a port's pipeline, which reads from its parent and commits into it.
//   - workerSource extends it for a method's run on a worker, whose member commits it.
//   - groupSource is a handler's run on the memory of a group's replica. The member proposes its commit.
//   - scatterSource is a part of a read-only scatter, on the snapshot of one partition.
//
// A source contains its Tx, so that a run allocates both at once.
type txSource interface {
	// fetch reads what is stored under a key into x. Unless versioned is set, the caller uses only the content.
	fetch(x *txEntry, versioned bool) error
	// search returns the matches of q, including the transaction's own writes. If one is set, it may stop at the first.
	search(def *space.Definition, q txQuery, one bool) ([]Entry, error)
	// searchSorted returns the first matches of q in its order, including the transaction's own writes.
	searchSorted(q *sortedTxQuery) ([]Entry, error)
	// commit passes the read set and, if writes is set, the buffered writes to whoever validates and applies them.
	commit(writes bool) error

	txRules
	txFeatures
}

// txRules tell a transaction what its source has and accepts.
type txRules interface {
	// definition returns the definition of a space, which must not be modified.
	definition(name string) (*space.Definition, error)
	// level returns the level whose operations the source can commit.
	level() space.Level
	// locate returns the partition of a key, or why the transaction cannot use it.
	locate(def *space.Definition, key []byte) (space.PartitionID, error)
	// checkLimits checks the size of the transaction.
	checkLimits() error
	// forPort reports whether the transaction is a port's.
	forPort() bool
}

// txFeatures are the parts of leases, structures, jobs and messages that differ between sources.
type txFeatures interface {
	// keptLease returns the lease for a write that keeps that of the stored entry.
	keptLease(x *txEntry) time.Duration
	// storedElements returns the content of the structure whose entry was read into x.
	storedElements(x *txEntry) (txqueue.Elements, error)
	// jobs returns an error if the run cannot move or cancel jobs.
	jobs() (jobSource, error)
	// checkMessage returns an error if the run may not publish m.
	checkMessage(m *pubsub.Message) error
	// asGrid returns the gridSource that the source is or extends, and nil for a source that reads memory.
	asGrid() *gridSource
}
