package group

import (
	"maps"
	"math"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Hosted is a partition together with what this replica tracks about it.
type Hosted struct {
	*space.Partition
	epochInfo atomic.Pointer[EpochInfo]
	// Arrived is the partition's epoch when it was loaded or restored here.
	Arrived space.Epoch
	// StoreBacked means that the latest local snapshot holds only a reference to the partition in
	// this member's store; see StoreRef.
	StoreBacked atomic.Bool
	// ArchiveStored means that this member's store has caught up with the archived entries at least
	// once.
	ArchiveStored atomic.Bool
	// Unlogged is the seq of the first change that may not be in the log yet, or 0 if all are. See
	// unlogged.go.
	Unlogged atomic.Uint64
	// Commands counts the commands applied since the leader last measured the load. It belongs to the apply
	// goroutine.
	Commands uint64
	// Commits tells readers how long ago a transaction across partitions committed here.
	Commits snapshot.CommitTimer

	orderedDeadline atomic.Pointer[orderedDeadline] // nil while it is not known
}

// EpochInfo is an immutable copy of partition state that any goroutine may read concurrently with
// Apply. It is replaced when the epoch or the wall-clock offset changes.
type EpochInfo struct {
	Origin space.Position
	Epoch  space.Epoch
	// Wall is the wall-clock time at which the partition's clock was zero, in Unix nanoseconds, as
	// estimated by the epoch's leader. 0 means unknown.
	Wall int64
	past []pastZero // oldest first
}

func newHostedPartition(p *space.Partition) *Hosted {
	c := &Hosted{Partition: p, Arrived: p.Epoch()}
	c.refreshEpochInfo()
	c.Commits.Start(p.Observe(nil).Commits)
	return c
}

// EpochInfo returns the partition's epoch and the zero point of its clock. Any goroutine may call it.
func (c *Hosted) EpochInfo() *EpochInfo { return c.epochInfo.Load() }

// refreshEpochInfo publishes the current epochInfo. Only the apply goroutine may call it.
func (c *Hosted) refreshEpochInfo() {
	st := c.Status()
	c.epochInfo.Store(&EpochInfo{Origin: st.Origin, Epoch: st.Epoch, Wall: c.Zero(), past: c.epochInfo.Load().pastZeros(st.Seq, c.Zero())})
}

// Covers returns the last change of the partition that a store at the given position holds. It
// returns false if the position belongs to another history.
func (c *Hosted) Covers(at space.Position) (space.Seq, bool) {
	return at.Seq, at.History == c.History() || at == c.EpochInfo().Origin
}

// StoreSeq returns the seq that a store or sink must have reached to hold the partition as of seq. The
// base of a history and its origin are the same state.
func (c *Hosted) StoreSeq(seq space.Seq) space.Seq {
	if seq == c.Base().Seq && seq != 0 {
		return c.EpochInfo().Origin.Seq
	}
	return seq
}

// MayBePrepared is the lock-free part of the barrier. It waits for a command that is installing its writes, and
// reports whether a prepared transaction may write the key, or any key if that is nil.
func (c *Hosted) MayBePrepared(key []byte) bool {
	o := c.Observe(key)
	if o.Installs%2 == 0 {
		return o.Locked
	}
	c.AwaitInstall(o.Installs)
	return o.Locked && c.Observe(key).Locked // a one-phase commit has ended by now
}

// AwaitInstall yields until the command that was installing its writes at an observation, if any, is complete.
func (c *Hosted) AwaitInstall(installs uint64) {
	for installs%2 == 1 && c.Observe(nil).Installs == installs {
		runtime.Gosched()
	}
}

// Spilled reports whether the partition has more changes spilled to disk than a copy should carry.
func (c *Hosted) Spilled() bool {
	return c.Changelog().Bytes()-c.Changelog().Memory() > maxTapBytes
}

// SortedPartitions returns the partitions of m in ascending order.
func SortedPartitions(m map[space.PartitionID]*Hosted) []*Hosted {
	ps := make([]*Hosted, 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		ps = append(ps, m[id])
	}
	return ps
}

// maxPastZeros limits the earlier zero points that a replica remembers of a partition's clock.
const maxPastZeros = 16

// pastZero is the zero point that a partition's clock had for the changes up to a seq. The clock stops
// without a leader, so the current zero point would date those changes too late.
type pastZero struct {
	through space.Seq
	wall    int64
}

// pastZeros returns the earlier zero points for the EpochInfo that replaces f at a seq. f may be nil.
func (f *EpochInfo) pastZeros(at space.Seq, wall int64) []pastZero {
	if f == nil {
		return nil
	}
	n := len(f.past)
	if f.Wall == wall || f.Wall == 0 || n > 0 && f.past[n-1].through == at {
		return f.past
	}
	return append(slices.Clone(f.past[max(n+1-maxPastZeros, 0):]), pastZero{at, f.Wall})
}

// ZeroAt returns the zero point for a change.
func (f *EpochInfo) ZeroAt(seq space.Seq) int64 {
	for _, z := range f.past {
		if seq <= z.through {
			return z.wall
		}
	}
	return f.Wall
}

// SameZero returns the leading changes that share a zero point. changes must not be empty.
func (f *EpochInfo) SameZero(changes []space.Change) []space.Change {
	first := changes[0].Seq
	return changes[:min(space.Seq(len(changes)), f.sameZeroThrough(first)-first+1)]
}

// sameZeroThrough returns the last change that shares the zero point of one.
func (f *EpochInfo) sameZeroThrough(seq space.Seq) space.Seq {
	for _, z := range f.past {
		if seq <= z.through {
			return z.through
		}
	}
	return math.MaxInt64
}
