package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Raising the cluster's level (its feature version) works as follows. Each member gossips the
// highest level that its program supports. On request, the control group's leader asks every member
// directly, and proposes the new level if all support it. Then every member snapshots the control
// state. A program that predates levels cannot open that snapshot, so it exits at startup before it
// modifies anything.

const (
	// sealTime is the timeout for all members to persist the level.
	sealTime = 10 * time.Second
	// raiseTries limits the attempts to raise the level when the control state changes
	// concurrently.
	raiseTries = 5
)

// States of a member in an upgrade.
const (
	upgradeReady = "ready" // it supports the newest level
	UpgradeOlder = "older" // its program does not
	upgradeAway  = "away"  // it is unreachable
)

// UpgradeView is what Inspect("upgrade") shows.
type UpgradeView struct {
	Agreed space.Level `json:"agreed"`
	// Newest is the highest level that any member supports.
	Newest  space.Level     `json:"newest"`
	Members []UpgradeMember `json:"members"`
	// HeldBy lists the members that block the upgrade.
	HeldBy []control.MemberID `json:"held_by"`

	version uint64 // of the control state that Members was taken from
}

// UpgradeMember is one member in an UpgradeView.
type UpgradeMember struct {
	Name    control.MemberID `json:"name"`
	Version string           `json:"version"` // of the program; empty if not reported
	Level   space.Level      `json:"level"`   // the highest that it supports
	State   string           `json:"state"`
}

// reasons explains why the level cannot be raised.
func (v *UpgradeView) reasons() string {
	var why []string
	for _, m := range v.Members {
		switch m.State {
		case upgradeAway:
			why = append(why, fmt.Sprintf("member %s does not answer (start it, with an empty directory if its data is lost)", m.Name))
		case UpgradeOlder:
			why = append(why, fmt.Sprintf("the program of member %s knows levels up to %d (start it with the newer release)", m.Name, m.Level))
		}
	}
	return strings.Join(why, "; ")
}

// levelUpgrader raises the cluster's level, and handles the related requests from other members.
type levelUpgrader struct {
	*Env

	identity *Identity
	network  *PeerServer
	plane    *ControlPlane
}

func newLevelUpgrader(cp *ControlPlane) levelUpgrader {
	return levelUpgrader{Env: cp.Env, identity: cp.identity, network: cp.network, plane: cp}
}

// Upgrade asks every member for its level, and blocks for at most CallTime.
func (cp *ControlPlane) Upgrade(ctx context.Context) *UpgradeView {
	return newLevelUpgrader(cp).upgradeView(ctx)
}

// RaiseLevel raises the cluster to the newest level if every member supports it, and waits until all have persisted that.
func (cp *ControlPlane) RaiseLevel(ctx context.Context, c *control.RaiseLevel) (control.Reply, error) {
	return newLevelUpgrader(cp).raiseLevel(ctx, c)
}

// upgradeView asks every member that is not declared lost for its highest level. Gossip is not
// reliable enough for an upgrade, because it may describe a member's previous run.
func (u levelUpgrader) upgradeView(ctx context.Context) *UpgradeView {
	s := u.plane.Cluster.State()
	v := &UpgradeView{
		Agreed: s.Level, Newest: max(s.Level, u.newest()), Members: []UpgradeMember{}, HeldBy: []control.MemberID{}, version: s.Version,
	}
	for _, id := range KeptMembers(s) {
		v.Members = append(v.Members, UpgradeMember{Name: id})
	}
	var wg sync.WaitGroup
	for i := range v.Members {
		wg.Go(func() { u.askLevel(ctx, &v.Members[i]) })
	}
	wg.Wait()
	for i := range v.Members {
		v.Newest = max(v.Newest, v.Members[i].Level)
	}
	for i := range v.Members {
		m := &v.Members[i]
		if m.State == "" {
			m.State = upgradeReady
			if m.Level < v.Newest {
				m.State = UpgradeOlder
			}
		}
		if m.State != upgradeReady && v.Agreed < v.Newest {
			v.HeldBy = append(v.HeldBy, m.Name)
		}
	}
	return v
}

// askLevel fills in a member's version and level, or marks it as away.
func (u levelUpgrader) askLevel(ctx context.Context, m *UpgradeMember) {
	if m.Name == u.identity.ID {
		m.Version, m.Level = u.version(), u.newest()
		return
	}
	heard := u.network.Peers()
	if u.network.Gossip != nil {
		heard = u.network.Gossip.Members() // includes the last metadata of unreachable members
	}
	for _, p := range heard {
		if p.Member == m.Name {
			m.Version, m.Level = p.Version, p.Newest
			if (p.Status == gossip.Alive || p.Status == gossip.Suspect) && u.network.tooOld(&p) != nil {
				return
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, CallTime)
	defer cancel()
	answer, err := u.askVersion(ctx, m.Name, space.LevelFirst)
	switch {
	case err == nil:
		m.Version, m.Level = answer.version, answer.newest
	case rpc.Repeatable(err), errors.Is(err, rpc.ErrIndeterminate):
		m.State = upgradeAway
	default:
		m.Version, m.Level = "", space.LevelFirst // it answered, but does not support the request
	}
}

// versionInfo is a member's program version and the highest level that it supports.
type versionInfo struct {
	version string
	newest  space.Level
}

// askVersion asks a member to persist the level written, and then to report its versionInfo.
func (u levelUpgrader) askVersion(ctx context.Context, to control.MemberID, written space.Level) (k versionInfo, err error) {
	e := &codec.Encoder{}
	e.Uint(uint64(written))
	b, err := u.network.Call(ctx, to, rpc.CallLevel, e.B)
	if err != nil {
		return k, err
	}
	d := &codec.Decoder{B: b} // later releases may append fields
	k = versionInfo{version: d.String(gossip.MaxVersionBytes), newest: codec.Level(d)}
	return k, rpc.Damaged(d.Err)
}

// answerLevel handles the request that askVersion sends.
func (u levelUpgrader) answerLevel(ctx context.Context, body []byte) ([]byte, error) {
	d := &codec.Decoder{B: body}
	written := codec.Level(d)
	if d.Err != nil {
		return nil, rpc.Malformed(d.Err)
	}
	if err := u.persistLevel(ctx, written); err != nil {
		return nil, err
	}
	e := &codec.Encoder{}
	e.String(u.version())
	e.Uint(uint64(u.newest()))
	return e.B, nil
}

// persistLevel waits until the local control state has reached level, and then snapshots it.
func (u levelUpgrader) persistLevel(ctx context.Context, level space.Level) error {
	if level == space.LevelFirst {
		return nil
	}
	for {
		changed := u.plane.States.Changed()
		if u.plane.Cluster.State().Level >= level {
			return u.plane.SnapshotControl(ctx)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: this member has not heard of level %d yet", rpc.ErrUnavailable, level)
		}
	}
}

// SnapshotControl takes a snapshot of the control group. It retries for up to sealTime, because raft refuses one
// while a change of membership is not applied yet.
func (cp *ControlPlane) SnapshotControl(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sealTime)
	defer cancel()
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		if err := cp.ControlRaft.Snapshot(ctx); err == nil || !backoff.Pause(ctx, wait) {
			return err
		}
	}
}

// raiseLevel raises the cluster to the newest level if every member supports it. It is idempotent.
// It runs on the control group's leader, and other members forward the request there.
func (u levelUpgrader) raiseLevel(ctx context.Context, c *control.RaiseLevel) (control.Reply, error) {
	for range raiseTries {
		v := u.upgradeView(ctx)
		if len(v.HeldBy) > 0 {
			return control.Reply{Code: control.CodeNotUpgraded, Version: v.version, Detail: v.reasons()}, nil
		}
		if _, leads := u.plane.ControlRaft.Leading(); !leads {
			return u.forwardToLeader(ctx, c)
		}
		if u.plane.CompareControl(ctx); u.plane.ControlDiffers() != "" {
			return control.Reply{Code: control.CodeNotUpgraded, Version: v.version, Detail: u.plane.ControlDiffers()}, nil
		}
		if why := u.standbysHoldBack(ctx, v); why != "" {
			return control.Reply{Code: control.CodeNotUpgraded, Version: v.version, Detail: why}, nil
		}
		reply, err := u.plane.Decide(ctx, &control.RaiseLevel{Level: v.Newest, Version: v.version})
		if err != nil {
			return control.Reply{}, err
		}
		if reply.Code == control.OK {
			return u.persistLevelOnAll(ctx, v, reply)
		}
		if reply.Code != control.CodeConflict {
			return reply, nil
		}
	}
	return control.Reply{}, fmt.Errorf("%w: the members keep changing", rpc.ErrUnavailable)
}

// forwardToLeader sends a command to the control group's leader, and waits until this member has
// applied the result.
func (u levelUpgrader) forwardToLeader(ctx context.Context, c control.Command) (control.Reply, error) {
	var notLeader *rpc.NotLeaderError
	err := u.plane.controlNotLeader()
	if !errors.As(err, &notLeader) || notLeader.Leader == "" {
		return control.Reply{}, err
	}
	b, err := u.network.Call(ctx, notLeader.Leader, rpc.CallControl, control.EncodeCommand(c))
	if err != nil {
		return control.Reply{}, err
	}
	reply, err := control.DecodeReply(b)
	if err != nil {
		return control.Reply{}, rpc.Damaged(err)
	}
	return reply, u.plane.Reach(ctx, reply.Version)
}

// persistLevelOnAll waits until every member has persisted the level, so that an older program
// cannot be started on its data.
func (u levelUpgrader) persistLevelOnAll(ctx context.Context, v *UpgradeView, reply control.Reply) (control.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, sealTime)
	defer cancel()
	var wg sync.WaitGroup
	missing := make([]error, len(v.Members))
	for i := range v.Members {
		wg.Go(func() {
			id := v.Members[i].Name
			var err error
			if id == u.identity.ID {
				err = u.persistLevel(ctx, v.Newest)
			} else {
				u.awaitGossip(ctx, id)
				_, err = u.askVersion(ctx, id, v.Newest)
			}
			if err != nil {
				missing[i] = fmt.Errorf("member %s: %w", id, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(missing...); err != nil {
		return control.Reply{Code: control.CodeNotUpgraded, Version: reply.Version, Detail: fmt.Sprintf(
			"the grid is at level %d, and has not written that down everywhere (finish the upgrade once more): %v", v.Newest, err)}, nil
	}
	return reply, nil
}

// awaitGossip blocks until gossip stops showing a member as too old, or ctx ends. A member that has
// just restarted may have confirmed the level directly while gossip still describes its older
// program.
func (u levelUpgrader) awaitGossip(ctx context.Context, id control.MemberID) {
	for {
		peering := u.network.Peering.Changed()
		if !slices.ContainsFunc(u.network.Peers(), func(p gossip.Peer) bool { return p.Member == id && u.network.tooOld(&p) != nil }) {
			return
		}
		select {
		case <-peering:
		case <-ctx.Done():
			return
		}
	}
}

// tooOld returns an error if a member must be excluded because its program does not support the
// cluster's level.
func (ps *PeerServer) tooOld(p *gossip.Peer) error {
	level := ps.state().Level
	if p.Newest >= level {
		return nil
	}
	return fmt.Errorf("the grid is at level %d, and the program of member %s (%s) knows levels up to %d (start it with the release that the others run)",
		level, p.Member, cmp.Or(p.Version, "an early one"), p.Newest)
}

// memberBoot identifies one start of a member.
type memberBoot struct {
	member            control.MemberID
	incarnation, boot uint64
}

// logExcluded logs each excluded member once per start of that member. It runs until this member
// closes.
func (ps *PeerServer) logExcluded() {
	var told []memberBoot
	for ps.Ctx.Err() == nil {
		peering := ps.Peering.Changed()
		var now []memberBoot
		for _, p := range ps.Peers() {
			if err := ps.tooOld(&p); err != nil {
				l := memberBoot{p.Member, p.Incarnation, p.Boot}
				if now = append(now, l); !slices.Contains(told, l) {
					ps.Log.Warn("a member is kept out", "err", err)
				}
			}
		}
		told = now
		select {
		case <-peering:
		case <-ps.Ctx.Done():
		}
	}
}

// standbysHoldBack returns why a level must not be raised yet, or "".
func (u levelUpgrader) standbysHoldBack(ctx context.Context, v *UpgradeView) string {
	if u.cfg.CheckLevel != nil && v.Agreed < v.Newest {
		if err := u.cfg.CheckLevel(ctx, v.Newest); err != nil {
			return err.Error()
		}
	}
	return ""
}

// KeptMembers returns the members whose stores count at a cold start.
func KeptMembers(s *control.State) []control.MemberID {
	var ids []control.MemberID
	for i := range s.Members {
		if s.Members[i].State != control.Lost {
			ids = append(ids, s.Members[i].ID)
		}
	}
	return ids
}
