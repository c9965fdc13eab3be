package group

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// maxCuts limits the partition snapshots that wait to be hashed, not counting the one in progress,
// because each pins memory. A mark that finds the queue full gets no digest on this replica.
const maxCuts = 1

// Hashing is throttled. The total pause of one digest is at most the time for which the group's
// worker was idle before it, clamped to these bounds. Time spent waiting for other groups' digests
// counts as pause. When all partitions are verified back to back, the pauses add up, and each gets
// the lower bound.
const (
	DigestPatience = 200 * time.Millisecond
	digestLeisure  = 8 * time.Second
)

// DigestWorker computes the state digests that the replicas of a group compare. At a digest mark in
// the log, the apply goroutine takes a copy-on-write snapshot of the partition, which copies page
// tables but no entries. A background goroutine hashes it.
type DigestWorker struct {
	cuts chan digestJob
	done wake.Notifier

	mu     sync.Mutex
	latest map[space.PartitionID]digestAt
}

// digestJob is a partition snapshot taken at a mark.
type digestJob struct {
	partition space.PartitionID
	mark      uint64
	image     *space.Image
}

// digestAt is the digest of a partition's latest mark, and its progress.
type digestAt struct {
	mark   uint64
	state  digestState
	digest space.Digest
}

type digestState uint8

const (
	digestSkipped digestState = iota + 1 // the queue was full, or the digest is not needed
	digestBegun
	digestDone
)

// Init prepares the zero value for use.
func (d *DigestWorker) Init() {
	d.cuts = make(chan digestJob, maxCuts)
	d.latest = map[space.PartitionID]digestAt{}
}

// Skip records that a partition which has just been marked gets no digest.
func (d *DigestWorker) Skip(p *space.Partition) {
	d.note(p.ID(), digestAt{mark: p.Marked(), state: digestSkipped})
}

// Cut snapshots a partition that has just been marked and queues it for hashing. Only the apply
// goroutine sends on cuts, so the send cannot block.
func (d *DigestWorker) Cut(p *space.Partition) {
	mark := p.Marked()
	if len(d.cuts) == cap(d.cuts) {
		d.Skip(p)
		return
	}
	d.note(p.ID(), digestAt{mark: mark, state: digestBegun})
	d.cuts <- digestJob{p.ID(), mark, p.Image()}
}

// note records the progress of a digest. It drops a finished digest if a newer mark has arrived.
func (d *DigestWorker) note(p space.PartitionID, at digestAt) {
	d.mu.Lock()
	if old := d.latest[p]; at.state != digestDone || old.mark == at.mark {
		d.latest[p] = at
	}
	d.mu.Unlock()
	d.done.Notify()
}

// Run hashes the queued snapshots until ctx ends. It holds turn while it hashes, so that a member
// computes one digest at a time.
func (d *DigestWorker) Run(ctx context.Context, turn *sync.Mutex) {
	for last := time.Now(); ; last = time.Now() {
		select {
		case <-ctx.Done():
			return
		case c := <-d.cuts:
			came := time.Now()
			turn.Lock()
			job := pace.Begin(max(DigestPatience, min(came.Sub(last), digestLeisure)-time.Since(came)))
			digest := c.image.DigestInSteps(job.Step)
			turn.Unlock()
			d.note(c.partition, digestAt{c.mark, digestDone, digest})
		}
	}
}

// Wait blocks until the digest of a partition at a mark is computed. known is false if this replica
// skipped it or ctx ended first.
func (d *DigestWorker) Wait(ctx context.Context, p space.PartitionID, mark uint64) (digest space.Digest, known bool) {
	for {
		done := d.done.Changed()
		d.mu.Lock()
		at := d.latest[p]
		d.mu.Unlock()
		if at.mark == mark && at.state != digestBegun {
			return at.digest, at.state == digestDone
		}
		select {
		case <-done:
		case <-ctx.Done():
			return space.Digest{}, false
		}
	}
}
