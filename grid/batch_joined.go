package grid

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// GetMany adds reads of several keys that belong together, and returns the index of the first. The
// others follow it. The reads see all or nothing of every transaction and atomic batch. They cost the
// same as separate reads, unless transactions across partitions are running: they are then repeated,
// and if the keys keep changing they use a snapshot.
//
// These reads, and all that Get adds after them, run after the batch's other operations, even those that
// are added later. In an atomic batch, in an eventual space and below [space.LevelSnapshots], GetMany is
// the same as Get for each key.
func (b *Batch) GetMany(id space.ID, keys ...[]byte) int {
	at := len(b.steps)
	if len(keys) > 0 && !b.atomic && b.formed() && b.eventualView(id) == nil && b.g.router.State().Level >= space.LevelSnapshots {
		b.joined.ranges = append(b.joined.ranges, lookupRange{len(b.lookups), len(b.lookups) + len(keys)})
	}
	for _, key := range keys {
		b.Get(id, key)
	}
	return at
}

// joinedReads is the state of a batch for GetMany. Reads that belong together go through up to three
// stages, and stop at the first that proves them consistent:
//
//  1. One round of reads, if no transaction across partitions was near.
//  2. A second round, if it finds the keys unchanged and unlocked (a double collect).
//  3. A snapshot.
//
// When a range needs the next stage, all later reads are repeated with it, so that no read returns an
// older value than one before it.
type joinedReads struct {
	ranges []lookupRange // in Batch.lookups, ascending

	// Scratch.
	remote []*cluster.Lookup
	since  []space.Seq // of the first round, by lookup
	common []seqRange  // by partition
}

type lookupRange struct{ from, to int }

// seqRange is the changes at which all keys of a partition had their results.
type seqRange struct {
	from, to space.Seq
	set      bool
}

// firstJoined returns the first lookup that readJoined answers. If the batch only reads, the lookups
// before GetMany share its first round.
func (b *Batch) firstJoined() int {
	if len(b.ops) == 0 {
		return 0
	}
	return b.joined.ranges[0].from
}

// readJoined runs the joined reads and the lookups after them.
func (b *Batch) readJoined(ctx context.Context) {
	first, ranges, scope := b.firstJoined(), b.joined.ranges, snapshot.ScopeOf(ctx)
	if scope != nil {
		ranges = []lookupRange{{ranges[0].from, len(b.lookups)}}
	}
	if scope != nil && scope.Several {
		b.readRound(ctx, b.lookups[first:ranges[0].from])
		b.readScope(ctx, scope, b.lookups[ranges[0].from:])
		return
	}
	for _, r := range ranges {
		for i := r.from; i < r.to; i++ {
			b.lookups[i].Observe = true
		}
	}
	for round := range 2 {
		began := time.Now()
		b.readRound(ctx, b.lookups[first:])
		took := time.Since(began)
		for len(ranges) > 0 && b.consistent(ranges[0], took, scope != nil, round > 0) {
			ranges = ranges[1:]
		}
		if len(ranges) == 0 {
			return
		}
		first, b.joined.since = ranges[0].from, b.joined.since[:0]
		for i := range b.lookups {
			b.joined.since = append(b.joined.since, b.lookups[i].Found.Observation.Since)
		}
		if round == 0 && scope == nil && !b.awaitLocked(ctx, ranges) {
			break
		}
	}
	b.readSnapshot(ctx, b.lookups[first:])
}

// awaitLocked waits for the transactions that had locked keys in the first round, for ranges within one partition,
// and reports whether it could. Such a range cannot see a transaction in part, but it could miss one that is visible
// elsewhere. A plain read waits for the outcome, and costs less than a snapshot.
func (b *Batch) awaitLocked(ctx context.Context, ranges []lookupRange) bool {
	var locked []*cluster.Lookup
	for _, r := range ranges {
		lookups := b.lookups[r.from:r.to]
		if slices.ContainsFunc(lookups, func(l cluster.Lookup) bool { return l.Partition != lookups[0].Partition }) {
			continue
		}
		for i := range lookups {
			if l := &lookups[i]; l.Found.Observation.Locked || !l.Found.Observation.Valid {
				locked = append(locked, &cluster.Lookup{Get: cluster.Get{Partition: l.Partition, Space: l.Space, Key: l.Key}})
			}
		}
	}
	if len(locked) > 0 {
		b.g.router.Read(ctx, cluster.Linearizable, locked)
	}
	return !slices.ContainsFunc(locked, func(l *cluster.Lookup) bool { return l.Err != nil })
}

// readRound reads each key once.
func (b *Batch) readRound(ctx context.Context, lookups []cluster.Lookup) {
	remote := b.joined.remote[:0]
	direct := b.g.node != nil && ctx.Err() == nil && b.g.node.DirectLogged(ctx, &b.direct, nil)
	if direct && len(b.ops) == 0 {
		b.prefetch()
	}
	for i := range lookups {
		l := &lookups[i]
		if l.Err = nil; !direct || len(remote) > 0 || !b.direct.Get(&l.Get, &l.Found) { // in order
			remote = append(remote, l)
		}
	}
	if direct {
		b.direct.Close()
		unlogged, _ := b.direct.Logged(ctx) // the other error is that of writes, and there are none
		if unlogged != nil {
			b.syncErr.read = unlogged
		}
	}
	if len(remote) > 0 {
		b.g.router.Read(ctx, cluster.Linearizable, remote)
	}
	clear(remote)
	b.joined.remote = remote
}

// consistent reports whether the reads of a range belong together, after a round that took the given
// time. exact also demands that they were all current at one instant. again says that there was an
// earlier round. A range with a failed read counts as consistent, since it has no result to protect.
func (b *Batch) consistent(r lookupRange, took time.Duration, exact, again bool) bool {
	lookups := b.lookups[r.from:r.to]
	onePartition, quiet, unchanged, unlocked := true, true, again, true
	for i := range lookups {
		l := &lookups[i]
		if l.Err != nil || l.Found.Code != space.OK && l.Found.Code != space.CodeNotFound {
			return true
		}
		o := &l.Found.Observation
		onePartition = onePartition && l.Partition == lookups[0].Partition
		quiet = quiet && snapshot.Undisturbed(o.Quiet, took)
		unchanged = unchanged && o.Since == b.joined.since[r.from+i]
		unlocked = unlocked && !o.Locked
	}
	switch {
	case len(lookups) == 1 && !exact:
		return unlocked || again
	case !b.joined.atomicInPartitions(lookups, b.partitions):
		return false
	case onePartition:
		return unlocked || again && !exact // see awaitLocked
	}
	return unlocked && (unchanged || quiet && !exact)
}

// atomicInPartitions reports whether, in each partition, the results are the state between two commands.
func (j *joinedReads) atomicInPartitions(lookups []cluster.Lookup, partitions int) bool {
	if len(j.common) < partitions {
		j.common = make([]seqRange, partitions)
	}
	ok := true
	for i := range lookups {
		o, c := &lookups[i].Found.Observation, &j.common[lookups[i].Partition]
		if !c.set {
			*c = seqRange{to: o.Seq, set: true}
		}
		c.from, c.to = max(c.from, o.Since), min(c.to, o.Seq)
		ok = ok && o.Valid && c.from <= c.to
	}
	for i := range lookups {
		j.common[lookups[i].Partition].set = false
	}
	return ok
}

// readSnapshot answers lookups from a snapshot of their own.
func (b *Batch) readSnapshot(ctx context.Context, lookups []cluster.Lookup) {
	var spaces []space.ID
	for i := range lookups {
		if !slices.Contains(spaces, lookups[i].Space) {
			spaces = append(spaces, lookups[i].Space)
		}
	}
	failLookups(lookups, b.g.handle.WithSnapshot(ctx, spaces, func(s *handle.GridSnapshot) error { return answerLookups(ctx, s.Held, lookups) }))
}

// readScope answers lookups from the snapshot that all batches of a scope share.
func (b *Batch) readScope(ctx context.Context, scope *snapshot.Scope, lookups []cluster.Lookup) {
	var err error
	if scope.Snapshot == nil {
		scope.Snapshot, err = b.g.snapshots.Take(ctx)
	}
	if err == nil {
		err = answerLookups(ctx, scope.Snapshot, lookups)
	}
	failLookups(lookups, err)
}

func answerLookups(ctx context.Context, s *snapshot.Snapshot, lookups []cluster.Lookup) error {
	keys := make([]snapshot.Key, len(lookups))
	for i := range lookups {
		keys[i] = snapshot.Key{Space: lookups[i].Space, Key: lookups[i].Key}
	}
	found, err := s.Get(ctx, keys)
	for i, e := range found {
		if lookups[i].Found = (cluster.Found{Entry: e}); e.Version == 0 {
			lookups[i].Found.Code = space.CodeNotFound
		}
	}
	return err
}

// failLookups sets the error of all lookups, which may be nil.
func failLookups(lookups []cluster.Lookup, err error) {
	for i := range lookups {
		lookups[i].Err = err
	}
}
