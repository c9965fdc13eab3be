package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// controlPlane is the member's replica of the control group, the raft group that holds the cluster's
// own State. It proposes commands, forwarding them to the leader if necessary, and lets callers wait
// for a version of the state. bootstrapper, controlReconciler and levelUpgrader work on top of it.
type controlPlane struct {
	*nodeEnv

	identity    *memberIdentity
	disk        *memberStorage
	network     *peerServer
	roleChanged *wake.Notifier // localNode.roles

	control  *Control
	cgroup   *replica.Group
	cmachine *controlMachine
	states   wake.Notifier // signals a change of the control state
	consent  bootstrapVote
	caughtUp atomic.Bool // the state has been up to date at least once since the start

	// Problems to show in the status.
	unformed atomic.Pointer[string] // why this member does not form a cluster
	missing  atomic.Pointer[string] // why groups cannot bootstrap, while this member leads the control group
	differs  atomic.Pointer[string] // how the members' control states differ; see compareControl
}

// openGroup opens the replica. changed is called after every change of the control state.
func (cp *controlPlane) openGroup(storage replica.GroupStorage, transport *replica.Transport, changed func()) (err error) {
	cp.cmachine = &controlMachine{control: cp.control, changed: changed, HaltState: group.HaltState{End: cp.failStop}}
	cp.cgroup, err = replica.OpenGroup(replica.GroupConfig{
		ID: uint32(ControlGroup), Self: cp.identity.controlID, Storage: storage, Transport: transport,
		StateMachine: cp.cmachine, Timing: cp.cfg.Timing,
		Observer: controlObserver{cp.roleChanged}, OnRolledBack: cp.roleChanged.Notify, OnUnread: cp.cmachine.Halt,
		Logger: cp.log.With("group", uint32(ControlGroup)),
	})
	return err
}

// controlMachine adapts Control to replica.StateMachine.
type controlMachine struct {
	control  *Control
	changed  func()
	since    uint64 // index of the log entry that produced the state; see madeAt
	restored bool   // the state came from a snapshot, so since is unknown
	group.HaltState
}

var _ replica.StateMachine = (*controlMachine)(nil)

// Apply implements replica.StateMachine.
func (m *controlMachine) Apply(index uint64, commands [][]byte) [][]byte {
	before := m.control.State()
	replies := make([][]byte, len(commands))
	for i, c := range commands {
		if m.Err != nil {
			return replies
		}
		replies[i] = m.control.Apply(c)
		if err := m.control.Unread(); err != nil {
			m.Halt(err)
		}
	}
	if m.control.State() != before {
		m.since, m.restored = index, false
		m.changed()
	}
	return replies
}

// Image implements replica.StateMachine. A State is immutable, so it needs no copy.
func (m *controlMachine) Image() (replica.Image, error) {
	if m.Err != nil {
		return nil, m.Err
	}
	return controlImage{m.control.State()}, nil
}

// Restore implements replica.StateMachine.
func (m *controlMachine) Restore(r io.Reader) (rest func() error, err error) {
	if err := m.control.Restore(r); err != nil {
		return nil, err
	}
	m.restored = true
	m.changed()
	return nil, nil
}

type controlImage struct{ state *State }

func (i controlImage) Export(w io.Writer) error { return i.state.Snapshot(w) }
func (controlImage) Close()                     {}

// controlObserver signals changes of the control group's leader.
type controlObserver struct{ roles *wake.Notifier }

// Leading implements replica.Observer.
func (o controlObserver) Leading(uint64) { o.roles.Notify() }

// Following implements replica.Observer.
func (o controlObserver) Following(replica.ServerID, uint64) { o.roles.Notify() }

func (n *localNode) Control(ctx context.Context, c Command) (Reply, error) {
	own := control.MembersOwn(c)
	switch c := c.(type) {
	case *DismissMember:
		return n.dismissal.dismiss(ctx, c)
	case *RaiseLevel:
		return newLevelUpgrader(&n.controlPlane).raiseLevel(ctx, c)
	case *Form, *AdmitMember, *SetVoters, *SetReplicas, *BeginBootstrap, *EndBootstrap, *MendReplica, *control.SetAccess, *control.SetDiverged,
		*control.ClaimHost, *control.ReleaseHost, *control.SetSlowDisk:
		own = true
	}
	if own {
		return Reply{Code: CodeInvalid, Version: n.control.State().Version, Detail: "members settle this among themselves"}, nil
	}
	if refusal := n.connectors.checkSink(ctx, c); refusal.Code != OK {
		return refusal, nil
	}
	return n.decideUnlessSealed(ctx, c)
}

// decide proposes a command to the control group, and waits until this member has applied the
// result. It retries with backoff, which is safe for all control commands.
func (cp *controlPlane) decide(ctx context.Context, c Command) (Reply, error) {
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	body := EncodeCommand(c)
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		reply, err := cp.decideOnce(ctx, body)
		if err == nil {
			return reply, cp.reach(ctx, reply.Version)
		}
		if !rpc.Repeatable(err) || cp.ctx.Err() != nil {
			return Reply{}, err
		}
		if !backoff.Pause(ctx, wait) {
			return Reply{}, rpc.Indeterminate(err)
		}
	}
}

// decideOrFail is like decide, but returns a rejection as an error.
func (cp *controlPlane) decideOrFail(ctx context.Context, c Command) error {
	reply, err := cp.decide(ctx, c)
	if err != nil {
		return err
	}
	return reply.Err()
}

// decideOnce makes one attempt: locally if this member leads the control group, and otherwise by
// forwarding to the leader.
func (cp *controlPlane) decideOnce(ctx context.Context, body []byte) (Reply, error) {
	b, err := cp.proposeControl(ctx, body)
	var notLeader *NotLeaderError
	if errors.As(err, &notLeader) && notLeader.Leader != "" {
		b, err = cp.network.call(ctx, notLeader.Leader, rpc.CallPropose, body)
	}
	if err != nil {
		return Reply{}, err
	}
	reply, err := DecodeReply(b)
	return reply, rpc.Damaged(err)
}

// proposeControl proposes an encoded command on the local replica, which must be the leader.
func (cp *controlPlane) proposeControl(ctx context.Context, body []byte) ([]byte, error) {
	if _, leads := cp.cgroup.Leading(); !leads {
		return nil, cp.controlNotLeader()
	}
	if reply := control.Proposable(cp.control.State(), body); reply.Code != OK {
		return EncodeReply(reply), nil
	}
	b, err := cp.cgroup.Propose(ctx, body)
	switch {
	case err == nil:
		return b, nil
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrGroupClosed):
		return nil, cp.controlNotLeader()
	case errors.Is(err, replica.ErrOverloaded):
		return nil, ErrOverloaded
	}
	return nil, rpc.Indeterminate(err)
}

func (cp *controlPlane) controlNotLeader() error {
	e := &NotLeaderError{Group: ControlGroup}
	if leader, _, ok := cp.cgroup.Leader(); ok && leader.Member != string(cp.identity.name) {
		e.Leader = MemberID(leader.Member)
	}
	return e
}

// reach blocks until this member's control state has at least the given version.
func (cp *controlPlane) reach(ctx context.Context, version uint64) error {
	for {
		changed := cp.states.Changed()
		if cp.control.State().Version >= version {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: the change is made but not seen here yet", ErrIndeterminate)
		}
	}
}

// agreedVersion returns the version of the control group leader's state, confirmed by a quorum
// check.
func (cp *controlPlane) agreedVersion(ctx context.Context) (uint64, error) {
	if term, leads := cp.cgroup.Leading(); leads {
		version := cp.control.State().Version
		if err := cp.cgroup.Confirm(ctx, term); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		return version, nil
	}
	var notLeader *NotLeaderError
	err := cp.controlNotLeader()
	if !errors.As(err, &notLeader) || notLeader.Leader == "" {
		return 0, err
	}
	b, err := cp.network.call(ctx, notLeader.Leader, rpc.CallVersion, nil)
	if err != nil {
		return 0, err
	}
	d := &codec.Decoder{B: b}
	version := d.Uint(codec.NoLimit)
	return version, rpc.Damaged(d.Done())
}

// refreshTime is the timeout of one refresh.
const refreshTime = time.Second

// refresh implements Node.Refresh.
func (cp *controlPlane) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	version, err := cp.agreedVersion(ctx)
	if err != nil {
		return err
	}
	return cp.reach(ctx, version)
}

// agree is like refresh, but wraps a failure in ErrUnavailable, for callers that cannot proceed
// with stale state.
func (cp *controlPlane) agree(ctx context.Context) error {
	if err := cp.refresh(ctx); err != nil {
		return fmt.Errorf("%w: the control group does not answer: %w", ErrUnavailable, err)
	}
	return nil
}

// topology adapts controlPlane to the router's Topology interface.
type topology struct{ plane *controlPlane }

func (t topology) State() *State                     { return t.plane.control.State() }
func (t topology) Refresh(ctx context.Context) error { return t.plane.refresh(ctx) }
func (t topology) Agree(ctx context.Context) error   { return t.plane.agree(ctx) }

// DialsByName tells the router that its dialer is peerServer.dialMember.
func (topology) DialsByName() {}
