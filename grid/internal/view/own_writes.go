package view

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A view gives its process read-your-writes. The reply to a write says at which seq it was applied.
// The view notes that, and a later read waits until the view has come so far.

const (
	// wantBuckets is the number of buckets of hash slots for which the last own write is noted. A read
	// by key waits only for its bucket, so that a busy writer does not delay all reads.
	wantBuckets = 4096
	// flushAfter is how long a read waits before it asks the leaders to tell their followers what
	// is committed. Without further writes, that would take up to 100 ms.
	flushAfter = time.Millisecond
)

// ownWrites is the seq of the process's last write in each bucket.
type ownWrites struct {
	buckets [wantBuckets]atomic.Uint64
}

// partitionWants is what the reads of one partition must wait for.
type partitionWants struct {
	any     atomic.Uint64 // the seq of the last own write
	keyless atomic.Uint64 // the same, of those whose keys are not known
	probe   atomic.Uint64 // a probe that must have been reached, for writes whose seq is not known
}

func raise(x *atomic.Uint64, to uint64) {
	for old := x.Load(); old < to && !x.CompareAndSwap(old, to); old = x.Load() {
	}
}

func (o *ownWrites) bucket(slot uint16) *atomic.Uint64 {
	return &o.buckets[int(slot)*wantBuckets/space.Slots]
}

// wantFor returns the seq that a read in a hash slot must wait for.
func (o *ownWrites) wantFor(p *partition, slot uint16) uint64 {
	return min(p.want.any.Load(), max(p.want.keyless.Load(), o.bucket(slot).Load()))
}

// Expect announces that this process has changed the space at or before a seq of a partition. key is
// the changed key, or nil if it is not known.
func (v *View) Expect(id space.PartitionID, key []byte, seq space.Seq) {
	p := &v.parts[id]
	if key == nil {
		raise(&p.want.keyless, uint64(seq))
	} else {
		raise(v.own.bucket(space.Slot(key)), uint64(seq))
	}
	raise(&p.want.any, uint64(seq))
}

// ExpectIn announces a change of a partition whose seq is not known. The next read there syncs the view.
func (v *View) ExpectIn(id space.PartitionID) { raise(&v.parts[id].want.probe, v.fresh.nextProbe()) }

// ExpectAnywhere is [View.ExpectIn] for all partitions.
func (v *View) ExpectAnywhere() {
	for id := range v.parts {
		v.ExpectIn(space.PartitionID(id))
	}
}

// forgetSeqs is for a partition that has begun another history, whose seqs do not compare with the noted ones.
func (v *View) forgetSeqs(id space.PartitionID) {
	if want := &v.parts[id].want; want.any.Load() > 0 {
		v.ExpectIn(id)
		want.any.Store(0)
	}
}

// behind reports whether the partition may lack an own write.
func (v *View) behind(p *partition) bool {
	return p.want.any.Load() > p.seq.Load() || p.want.probe.Load() > v.fresh.synced.Load()
}

// awaitOwn blocks until a partition has reached a seq, and has the own writes of unknown seq.
func (v *View) awaitOwn(ctx context.Context, p *partition, seq uint64) error {
	probe, fallback := p.want.probe.Load(), v.fresh.nextProbe()
	done := func() bool {
		synced := v.fresh.synced.Load()
		return synced >= fallback || synced >= probe && p.seq.Load() >= seq
	}
	if done() {
		return nil
	}
	delay := flushAfter
	if probe > v.fresh.synced.Load() {
		delay = 0
	}
	defer time.AfterFunc(delay, func() { v.fresh.request(fallback) }).Stop()
	ctx, cancel := bounded(ctx)
	defer cancel()
	return v.await(ctx, "does not have this handle's last write yet", done)
}
