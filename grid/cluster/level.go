package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// How the members of a cluster come to a higher level: each tells by gossip which levels its
// program knows. Somebody asks for the level to be raised; the leader of the control group
// asks every member itself, and proposes it if all know it. Then every member writes a
// snapshot of the control state, which a program that does not know levels cannot open: it
// ends at its start, before it has touched anything.

const (
	// sealTime bounds how long a member takes to write the level down.
	sealTime = 10 * time.Second
	// raiseTries is how often the members are looked at anew because something has changed
	// in the control state meanwhile.
	raiseTries = 5
)

// States of a member in an upgrade.
const (
	upgradeReady = "ready" // it knows the newest level
	upgradeOlder = "older" // its program does not
	upgradeAway  = "away"  // it does not answer
)

// upgradeView is what Inspect("upgrade") shows.
type upgradeView struct {
	Agreed space.Level `json:"agreed"`
	// Newest is the highest level that the program of any member knows.
	Newest  space.Level     `json:"newest"`
	Members []upgradeMember `json:"members"`
	// HeldBy names the members for which the level cannot be raised.
	HeldBy []MemberID `json:"held_by"`

	version uint64 // of the control state that the members are of
}

type upgradeMember struct {
	Name    MemberID    `json:"name"`
	Version string      `json:"version"` // of the program; empty if it does not say
	Level   space.Level `json:"level"`   // the highest that it knows
	State   string      `json:"state"`
}

// reasons says why the level cannot be raised.
func (v *upgradeView) reasons() string {
	var why []string
	for _, m := range v.Members {
		switch m.State {
		case upgradeAway:
			why = append(why, fmt.Sprintf("member %s does not answer (start it, with an empty folder if what it had is gone)", m.Name))
		case upgradeOlder:
			why = append(why, fmt.Sprintf("the program of member %s knows levels up to %d (start it with the newer release)", m.Name, m.Level))
		}
	}
	return strings.Join(why, "; ")
}

// levelUpgrader is a member's part in raising the level.
type levelUpgrader struct {
	*nodeEnv

	identity *memberIdentity
	network  *peerServer
	plane    *controlPlane
}

func newLevelUpgrader(cp *controlPlane) levelUpgrader {
	return levelUpgrader{nodeEnv: cp.nodeEnv, identity: cp.identity, network: cp.network, plane: cp}
}

// upgradeView asks every member that is not declared lost which levels it knows. What
// gossip says is not enough to raise the level: it may be of a member's last life.
func (u levelUpgrader) upgradeView(ctx context.Context) *upgradeView {
	s := u.plane.control.State()
	v := &upgradeView{
		Agreed: s.Level, Newest: max(s.Level, u.newest()), Members: []upgradeMember{}, HeldBy: []MemberID{}, version: s.Version,
	}
	for _, id := range keptMembers(s) {
		v.Members = append(v.Members, upgradeMember{Name: id})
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
				m.State = upgradeOlder
			}
		}
		if m.State != upgradeReady && v.Agreed < v.Newest {
			v.HeldBy = append(v.HeldBy, m.Name)
		}
	}
	return v
}

// askLevel fills in what a member says of its program, or that it is away.
func (u levelUpgrader) askLevel(ctx context.Context, m *upgradeMember) {
	if m.Name == u.identity.name {
		m.Version, m.Level = u.version(), u.newest()
		return
	}
	heard := u.network.peers()
	if u.network.gossip != nil {
		heard = u.network.gossip.Members() // also what those who are away said last
	}
	for _, p := range heard {
		if p.Member == m.Name {
			m.Version, m.Level = p.Version, p.Newest
			if (p.Status == Alive || p.Status == Suspect) && u.network.tooOld(&p) != nil {
				return
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, memberCallTime)
	defer cancel()
	answer, err := u.askVersion(ctx, m.Name, space.LevelFirst)
	switch {
	case err == nil:
		m.Version, m.Level = answer.version, answer.newest
	case rpc.Repeatable(err), errors.Is(err, ErrIndeterminate):
		m.State = upgradeAway
	default:
		m.Version, m.Level = "", space.LevelFirst // it has answered that it does not know the question
	}
}

// versionInfo is what a member says of its program.
type versionInfo struct {
	version string
	newest  space.Level
}

// askVersion asks a member for its program, after it has written down a level.
func (u levelUpgrader) askVersion(ctx context.Context, to MemberID, written space.Level) (k versionInfo, err error) {
	e := &codec.Encoder{}
	e.Uint(uint64(written))
	b, err := u.network.call(ctx, to, rpc.CallLevel, e.B)
	if err != nil {
		return k, err
	}
	d := &codec.Decoder{B: b} // later programs may say more
	k = versionInfo{version: d.String(MaxVersionBytes), newest: codec.Level(d)}
	return k, rpc.Damaged(d.Err)
}

// answerLevel answers askVersion.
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

// persistLevel returns when this member's newest snapshot of the control state has a level.
func (u levelUpgrader) persistLevel(ctx context.Context, level space.Level) error {
	if level == space.LevelFirst {
		return nil
	}
	for {
		changed := u.plane.states.Heard()
		if u.plane.control.State().Level >= level {
			return u.plane.cgroup.Snapshot(ctx)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: this member has not heard of level %d yet", ErrUnavailable, level)
		}
	}
}

// raiseLevel raises the level to the newest that there is, if every member knows it. It may
// be repeated. Only the leader of the control group does it; others pass it on.
func (u levelUpgrader) raiseLevel(ctx context.Context, c *RaiseLevel) (Reply, error) {
	for range raiseTries {
		v := u.upgradeView(ctx)
		if len(v.HeldBy) > 0 {
			return Reply{Code: CodeNotUpgraded, Version: v.version, Detail: v.reasons()}, nil
		}
		if _, leads := u.plane.cgroup.Leading(); !leads {
			return u.forwardToLeader(ctx, c)
		}
		if u.plane.compareControl(ctx); u.plane.controlDiffers() != "" {
			return Reply{Code: CodeNotUpgraded, Version: v.version, Detail: u.plane.controlDiffers()}, nil
		}
		reply, err := u.plane.decide(ctx, &RaiseLevel{Level: v.Newest, Version: v.version})
		if err != nil {
			return Reply{}, err
		}
		if reply.Code == OK {
			return u.persistLevelOnAll(ctx, v, reply)
		}
		if reply.Code != CodeConflict {
			return reply, nil
		}
	}
	return Reply{}, fmt.Errorf("%w: the members keep changing", ErrUnavailable)
}

// forwardToLeader lets the leader of the control group carry out what only it does.
func (u levelUpgrader) forwardToLeader(ctx context.Context, c Command) (Reply, error) {
	var notLeader *NotLeaderError
	err := u.plane.controlNotLeader()
	if !errors.As(err, &notLeader) || notLeader.Leader == "" {
		return Reply{}, err
	}
	b, err := u.network.call(ctx, notLeader.Leader, rpc.CallControl, EncodeCommand(c))
	if err != nil {
		return Reply{}, err
	}
	reply, err := DecodeReply(b)
	if err != nil {
		return Reply{}, rpc.Damaged(err)
	}
	return reply, u.plane.reach(ctx, reply.Version)
}

// persistLevelOnAll returns when every member has written the level down, so that an earlier
// program cannot be started over what it has.
func (u levelUpgrader) persistLevelOnAll(ctx context.Context, v *upgradeView, reply Reply) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, sealTime)
	defer cancel()
	var wg sync.WaitGroup
	missing := make([]error, len(v.Members))
	for i := range v.Members {
		wg.Go(func() {
			id := v.Members[i].Name
			var err error
			if id == u.identity.name {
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
		return Reply{Code: CodeNotUpgraded, Version: reply.Version, Detail: fmt.Sprintf(
			"the grid is at level %d, and has not written that down everywhere (finish the upgrade once more): %v", v.Newest, err)}, nil
	}
	return reply, nil
}

// awaitGossip returns when a member is not kept out, or ctx has ended. One that has just started
// has said itself that it knows the level, and gossip may still tell of its earlier program.
func (u levelUpgrader) awaitGossip(ctx context.Context, id MemberID) {
	for {
		peering := u.network.peering.Heard()
		if !slices.ContainsFunc(u.network.peers(), func(p Peer) bool { return p.Member == id && u.network.tooOld(&p) != nil }) {
			return
		}
		select {
		case <-peering:
		case <-ctx.Done():
			return
		}
	}
}

// tooOld says why a member must take no part: its program does not know what the cluster
// has agreed on.
func (ps *peerServer) tooOld(p *Peer) error {
	level := ps.state().Level
	if p.Newest >= level {
		return nil
	}
	return fmt.Errorf("the grid is at level %d, and the program of member %s (%s) knows levels up to %d (start it with the release that the others run)",
		level, p.Member, cmp.Or(p.Version, "an early one"), p.Newest)
}

// memberBoot names one start of a member.
type memberBoot struct {
	member            MemberID
	incarnation, boot uint64
}

// logExcluded says in the log, once for each start, which members take no part, until this one
// closes.
func (ps *peerServer) logExcluded() {
	var told []memberBoot
	for ps.ctx.Err() == nil {
		peering := ps.peering.Heard()
		var now []memberBoot
		for _, p := range ps.peers() {
			if err := ps.tooOld(&p); err != nil {
				l := memberBoot{p.Member, p.Incarnation, p.Boot}
				if now = append(now, l); !slices.Contains(told, l) {
					ps.log.Warn("a member is kept out", "err", err)
				}
			}
		}
		told = now
		select {
		case <-peering:
		case <-ps.ctx.Done():
		}
	}
}

// haltState is a state machine that has met what it cannot read: it stands still there.
type haltState struct {
	err error
	end func(error) // called once
}

func (h *haltState) halt(err error) {
	if h.err != nil {
		return
	}
	if !errors.Is(err, ErrTooNew) {
		err = fmt.Errorf("%w: %w", ErrTooNew, err)
	}
	h.err = err
	h.end(err)
}
