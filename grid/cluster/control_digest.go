package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
)

// The members' control states are compared as the replicas of partitions are. They change
// seldom, so no mark in the log is needed: each member says from which entry on its state is
// the one that it has, and two that were in force at the same entry have to be equal. Members
// that do not know the question have no part in it.

// controlDigest is what a member has of the control state.
type controlDigest struct {
	since   uint64 // the log entry that has made it
	applied uint64 // the last entry that has not changed it
	state   [16]byte
}

// comparable reports whether two states were in force at the same entry.
func (d *controlDigest) comparable(o *controlDigest) bool {
	return d.since <= o.applied && o.since <= d.applied
}

// controlDigest looks at the control state while nothing is applied to it.
func (cp *controlPlane) controlDigest(ctx context.Context) (d controlDigest, err error) {
	e := &codec.Encoder{}
	err = cp.cgroup.Inspect(ctx, func() {
		d.applied = cp.cgroup.Applied()
		d.since = cp.cmachine.madeAt(d.applied)
		control.PutState(e, cp.control.State())
	})
	sum := sha256.Sum256(e.B)
	copy(d.state[:], sum[:])
	return d, err
}

func (cp *controlPlane) answerControlDigest(ctx context.Context) ([]byte, error) {
	d, err := cp.controlDigest(ctx)
	if err != nil {
		return nil, err
	}
	e := &codec.Encoder{}
	e.Uint(d.since)
	e.Uint(d.applied)
	e.B = append(e.B, d.state[:]...)
	return e.B, nil
}

func (cp *controlPlane) controlDigestOf(ctx context.Context, id MemberID) (c controlDigest, err error) {
	ctx, cancel := context.WithTimeout(ctx, memberCallTime)
	defer cancel()
	b, err := cp.network.call(ctx, id, rpc.CallControlDigest, nil)
	if err != nil {
		return c, err
	}
	d := &codec.Decoder{B: b}
	c.since, c.applied = d.Uint(codec.NoLimit), d.Uint(codec.NoLimit)
	d.Fixed(c.state[:])
	return c, rpc.Damaged(d.Done())
}

// compareControl compares the control states of all members with that of this one, which
// leads the control group, and remembers what it has found for the status. No member is taken
// out for it: all that rests on the state would go as well. But one that differs from most
// does not go on leading.
func (cp *controlPlane) compareControl(ctx context.Context) {
	own, err := cp.controlDigest(ctx)
	if err != nil {
		return
	}
	opinions := []voterDigest{{voter: cp.identity.controlID, known: true, state: own.state}}
	for _, m := range cp.cgroup.Status().Members {
		if m.ID == cp.identity.controlID {
			continue
		}
		o := voterDigest{voter: m.ID}
		if d, err := cp.controlDigestOf(ctx, MemberID(m.ID.Member)); err == nil && own.comparable(&d) {
			o.known, o.state = true, d.state
		}
		opinions = append(opinions, o)
	}
	found := judge(opinions)
	differs := ""
	switch {
	case found.torn:
		differs = "the members' control states differ, and no majority says which is right"
	case len(found.odd) > 0:
		differs = fmt.Sprintf("the control state of %v differs from that of the others", found.odd)
	}
	before := cp.differs.Swap(&differs)
	if differs != "" && (before == nil || *before != differs) {
		cp.log.Error(differs + " (start a member that is wrong with an empty data directory, and it takes the state of the others)")
	}
	if slices.Contains(found.odd, cp.identity.controlID) {
		cp.handOverControl(ctx)
	}
}

// controlDiffers returns what compareControl has found last, while this member leads the
// control group.
func (cp *controlPlane) controlDiffers() string {
	if _, leads := cp.cgroup.Leading(); leads {
		if d := cp.differs.Load(); d != nil {
			return *d
		}
	}
	return ""
}

// compare compares the control states now and then.
func (g *controlReconciler) compare(ctx context.Context) {
	if every := g.cfg.VerifyEvery; every > 0 && time.Since(g.compared) >= every {
		g.compared = time.Now()
		g.plane.compareControl(ctx)
	}
}

// madeAt returns the entry from which on the control state is what it is. One that came with
// a snapshot may be as young as the last entry applied when somebody first asks.
func (m *controlMachine) madeAt(applied uint64) uint64 {
	if m.restored {
		m.since, m.restored = applied, false
	}
	return m.since
}
