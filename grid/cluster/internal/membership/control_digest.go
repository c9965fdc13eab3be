package membership

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
)

// The members' control states are compared by digest, like partition replicas. The state rarely
// changes, so no marker in the log is needed. Each member reports the range of log entries over
// which its current state has been in effect, and two states whose ranges overlap must be equal.
// Members whose program does not support the request are skipped.

// controlDigest is the hash of a member's control state, with the log range in which it is valid.
type controlDigest struct {
	since   uint64 // the log entry that produced the state
	applied uint64 // the last applied entry, at which the state was still the same
	state   [16]byte
}

// comparable reports whether the log ranges of two digests overlap.
func (d *controlDigest) comparable(o *controlDigest) bool {
	return d.since <= o.applied && o.since <= d.applied
}

// controlDigest computes the digest of the local control state, serialized with Apply.
func (cp *ControlPlane) controlDigest(ctx context.Context) (d controlDigest, err error) {
	e := &codec.Encoder{}
	err = cp.ControlRaft.Inspect(ctx, func() {
		d.applied = cp.ControlRaft.Applied()
		d.since = cp.cmachine.madeAt(d.applied)
		control.PutState(e, cp.Cluster.State())
	})
	sum := sha256.Sum256(e.B)
	copy(d.state[:], sum[:])
	return d, err
}

func (cp *ControlPlane) answerControlDigest(ctx context.Context) ([]byte, error) {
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

func (cp *ControlPlane) controlDigestOf(ctx context.Context, id control.MemberID) (c controlDigest, err error) {
	ctx, cancel := context.WithTimeout(ctx, CallTime)
	defer cancel()
	b, err := cp.network.Call(ctx, id, rpc.CallControlDigest, nil)
	if err != nil {
		return c, err
	}
	d := &codec.Decoder{B: b}
	c.since, c.applied = d.Uint(codec.NoLimit), d.Uint(codec.NoLimit)
	d.Fixed(c.state[:])
	return c, rpc.Damaged(d.Done())
}

// CompareControl compares every member's control state with that of this member, which leads the
// control group, and records the result for the status. A member that differs is not quarantined,
// because everything that depends on its state would go with it. But if this member differs from
// the majority, it transfers the leadership.
func (cp *ControlPlane) CompareControl(ctx context.Context) {
	own, err := cp.controlDigest(ctx)
	if err != nil {
		return
	}
	opinions := []group.VoterDigest{{Voter: cp.identity.ControlID, Known: true, State: own.state}}
	for _, m := range cp.ControlRaft.Status().Members {
		if m.ID == cp.identity.ControlID {
			continue
		}
		o := group.VoterDigest{Voter: m.ID}
		if d, err := cp.controlDigestOf(ctx, control.MemberID(m.ID.Member)); err == nil && own.comparable(&d) {
			o.Known, o.State = true, d.state
		}
		opinions = append(opinions, o)
	}
	found := group.Judge(opinions)
	differs := ""
	switch {
	case found.Torn:
		differs = "the members' control states differ, and no majority says which is right"
	case len(found.Odd) > 0:
		differs = fmt.Sprintf("the control state of %v differs from that of the others", found.Odd)
	}
	before := cp.differs.Swap(&differs)
	if differs != "" && (before == nil || *before != differs) {
		cp.Log.Error(differs + " (start a member that is wrong with an empty data directory, and it takes the state of the others)")
	}
	if slices.Contains(found.Odd, cp.identity.ControlID) {
		cp.HandOverControl(ctx)
	}
}

// ControlDiffers returns the last finding of CompareControl. It returns "" if the states agreed or
// this member does not lead the control group.
func (cp *ControlPlane) ControlDiffers() string {
	if _, leads := cp.ControlRaft.Leading(); leads {
		if d := cp.differs.Load(); d != nil {
			return *d
		}
	}
	return ""
}

// compare runs CompareControl once per Config.VerifyEvery.
func (g *controlReconciler) compare(ctx context.Context) {
	if every := g.cfg.VerifyEvery; every > 0 && time.Since(g.compared) >= every {
		g.compared = time.Now()
		g.plane.CompareControl(ctx)
	}
}

// madeAt returns the index of the log entry that produced the control state. After a restore from a
// snapshot the index is unknown, so the first call uses the last applied entry as an upper bound.
func (m *controlMachine) madeAt(applied uint64) uint64 {
	if m.restored {
		m.since, m.restored = applied, false
	}
	return m.since
}
