package cluster

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

// usualReadGroups is how many groups a follower read can touch before it allocates.
const usualReadGroups = 8

// readReplicas is the fast path of linearizable reads in a member's process (follower reads). It
// waits until the member's own replicas are current, and answers from them: see
// replica.Transport.ReadIndex. It returns the lookups that the leaders have to answer, which are all
// of them unless the member has a replica of each one's group.
func (n *localNode) readReplicas(ctx context.Context, lookups []*Lookup) []*Lookup {
	state := n.Cluster.State()
	if state.Level < space.LevelOperations || n.refuseSealed() != nil {
		return lookups
	}
	replicas, groups := make([]*groupReplica, 0, usualReadGroups), make([]*replica.Group, 0, usualReadGroups)
	for _, l := range lookups {
		h := n.replicaOf(state.Table[l.Partition])
		if h == nil || needsLeader(&l.Get) {
			return lookups
		}
		if !slices.Contains(replicas, h) {
			replicas, groups = append(replicas, h), append(groups, h.Raft)
		}
	}
	clocks := append(make([][]byte, 0, usualReadGroups), make([][]byte, len(groups))...)
	if !n.Transport.ReadIndex(ctx, groups, clocks) {
		return lookups
	}
	replicaFor := func(l *Lookup) int {
		return slices.IndexFunc(replicas, func(h *groupReplica) bool { return h.ID == state.Table[l.Partition] })
	}
	if len(lookups) >= group.PrefetchLeast {
		var ahead space.Lookahead
		for _, l := range lookups[:min(len(lookups), group.PrefetchOps)] {
			if p := replicas[replicaFor(l)].FSM.Partition(l.Partition); p != nil {
				ahead.Add(p.Partition, l.Space, l.Key, false)
			}
		}
		ahead.Run()
	}
	for at, l := range lookups {
		i := replicaFor(l)
		if !replicas[i].readCurrent(&l.Get, &l.Found, clocks[i]) {
			l.Found = Found{}
			return lookups[at:] // a later read must not be answered from an earlier state
		}
		l.Err = nil
		n.monitor.Usage.Read(l.Space, l.Key)
		n.capacity.Evictor.NoteRead(replicas[i].ID, &l.Get, &l.Found)
	}
	return nil
}

// needsLeader reports whether a read uses state that only the leader has, or may block.
func needsLeader(get *Get) bool {
	return get.Settled || get.Observe || get.Query != nil && (get.Query.Await || get.Query.Version != 0)
}

// readCurrent reads from a replica that is known to be current, and reports whether found is usable.
// An entry whose lease has ended is not: only the leader can commit its expiry.
func (h *groupReplica) readCurrent(get *Get, found *Found, clocks leaderClocks) bool {
	return h.readReplica(get, found, func(deadline space.Time) bool { return clocks.mayHaveEnded(get.Partition, deadline) })
}

// readReplica is readCurrent with the test of whether a lease may have ended.
func (h *groupReplica) readReplica(get *Get, found *Found, mayHaveEnded func(deadline space.Time) bool) bool {
	p := h.FSM.Partition(get.Partition)
	if p == nil || p.Archives() { // the leader tracks accesses for eviction
		return false
	}
	if p.MayBePrepared(get.Key) {
		return false
	}
	*found = Found{}
	found.Entry, found.Code = p.Get(get.Space, get.Key)
	switch found.Code {
	case space.OK:
		if found.Entry.Deadline != space.Never && mayHaveEnded(found.Entry.Deadline) {
			return false
		}
	case space.CodeNotFound:
		if !belongs(h.Control.State(), p, get) {
			return false
		}
	default:
		return false
	}
	return p.Logged(found) && (get.Query == nil || answerAtOnce(p, get, found)) && !h.Quarantined.Load() && !h.FSM.Halted.Load()
}

// leaderClocks is the encoded time on each of a leader's partition clocks, which followers cannot
// read themselves. Each record is a partition in 2 bytes and a time in 8, little endian.
type leaderClocks []byte

const clockRecordBytes = 2 + 8

// appendClocks implements replica.GroupConfig.ReadIndexNote with the group's leaderClocks.
func (h *groupReplica) appendClocks(dst []byte, term uint64) ([]byte, bool) {
	l := h.serving()
	if l == nil || l.Term != term || h.Quarantined.Load() {
		return nil, false
	}
	bases, elapsed := *l.Bases.Load(), time.Since(l.Started)
	dst = slices.Grow(dst, len(bases)*clockRecordBytes)
	for p, base := range bases {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(p))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(base.Add(elapsed)))
	}
	return dst, true
}

// mayHaveEnded reports whether a lease in a partition has ended, or the partition's time is unknown.
func (c leaderClocks) mayHaveEnded(p space.PartitionID, deadline space.Time) bool {
	for ; len(c) >= clockRecordBytes; c = c[clockRecordBytes:] {
		if space.PartitionID(binary.LittleEndian.Uint16(c)) == p {
			return deadline <= space.Time(binary.LittleEndian.Uint64(c[2:]))
		}
	}
	return true
}
