package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/pace"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// maxCuts bounds the images that wait to be hashed, beside the one that is: each
// keeps the memory of its moment. A mark that finds no room has no digest here.
const maxCuts = 1

// A digest rests for at most as long as its group has had none to make, within these bounds.
// The wait for other groups' digests counts. Whoever has all partitions compared waits for the
// rests of all, and gets the lower one.
const (
	digestPatience = 200 * time.Millisecond
	digestLeisure  = 8 * time.Second
)

// digestWorker computes what the replicas of a group compare. The command that marks a
// point of the log lets the applying goroutine cut an image, which copies page
// tables and no entry; another goroutine hashes it beside everything else.
type digestWorker struct {
	cuts chan digestJob
	done wake.Bell

	mu     sync.Mutex
	latest map[space.PartitionID]digestAt
}

// digestJob is an image at a mark.
type digestJob struct {
	partition space.PartitionID
	mark      uint64
	image     *space.Image
}

// digestAt is what is known of the newest mark of a partition.
type digestAt struct {
	mark   uint64
	state  digestState
	digest space.Digest
}

type digestState uint8

const (
	digestSkipped digestState = iota + 1 // too many at a time, or not needed
	digestBegun
	digestDone
)

func (d *digestWorker) init() {
	d.cuts = make(chan digestJob, maxCuts)
	d.latest = map[space.PartitionID]digestAt{}
}

// marked is told of a mark in the log. Nobody asks a learner for its digest, and for a move only
// the leaders of the two groups compare.
func (c *replicaVerifier) marked(p *space.Partition) {
	mv, moving := control.ScaleOf(c.control.State()).MoveOf(c.id)
	moving = moving && !mv.Decided && mv.Partition == p.ID()
	if c.serving() == nil && (moving || c.opened.Load() && !c.members()[c.self]) {
		c.digests.note(p.ID(), digestAt{mark: p.Marked(), state: digestSkipped})
		return
	}
	c.digests.cut(p)
}

// cut cuts a partition that has just been marked. It runs on the applying
// goroutine, the only one that adds cuts.
func (d *digestWorker) cut(p *space.Partition) {
	mark := p.Marked()
	if len(d.cuts) == cap(d.cuts) {
		d.note(p.ID(), digestAt{mark: mark, state: digestSkipped})
		return
	}
	d.note(p.ID(), digestAt{mark: mark, state: digestBegun})
	d.cuts <- digestJob{p.ID(), mark, p.Image()}
}

// note keeps what is known of a mark, unless a newer one has come.
func (d *digestWorker) note(p space.PartitionID, at digestAt) {
	d.mu.Lock()
	if old := d.latest[p]; at.state != digestDone || old.mark == at.mark {
		d.latest[p] = at
	}
	d.mu.Unlock()
	d.done.Ring()
}

// run hashes what is cut until ctx ends. turn is held meanwhile.
func (d *digestWorker) run(ctx context.Context, turn *sync.Mutex) {
	for last := time.Now(); ; last = time.Now() {
		select {
		case <-ctx.Done():
			return
		case c := <-d.cuts:
			came := time.Now()
			turn.Lock()
			job := pace.Begin(max(digestPatience, min(came.Sub(last), digestLeisure)-time.Since(came)))
			digest := c.image.DigestInSteps(job.Step)
			turn.Unlock()
			d.note(c.partition, digestAt{c.mark, digestDone, digest})
		}
	}
}

// wait returns the digest of a partition at a mark, once it is computed. known is
// false if this replica has none, or had none when ctx ended.
func (d *digestWorker) wait(ctx context.Context, p space.PartitionID, mark uint64) (digest space.Digest, known bool) {
	for {
		done := d.done.Heard()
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
