package membership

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

// ControlPlane is the member's replica of the control group, the raft group that holds the cluster's
// own State. It proposes commands, forwarding them to the leader if necessary, and lets callers wait
// for a version of the state. bootstrapper, controlReconciler and levelUpgrader work on top of it.
type ControlPlane struct {
	*Env

	identity    *Identity
	disk        *Storage
	network     *PeerServer
	roleChanged *wake.Notifier // Member.Roles

	Cluster     *control.Control
	ControlRaft *replica.Group
	cmachine    *controlMachine
	States      wake.Notifier // signals a change of the control state
	consent     bootstrapVote
	CaughtUp    atomic.Bool // the state has been up to date at least once since the start
	// Refreshed is set by the first successful Refresh. Before that, a restarted member may have an older state than it has had
	// before, because raft does not sync its commit index.
	Refreshed atomic.Bool

	// Problems to show in the status.
	Unformed atomic.Pointer[string] // why this member does not form a cluster
	Missing  atomic.Pointer[string] // why groups cannot bootstrap, while this member leads the control group
	differs  atomic.Pointer[string] // how the members' control states differ; see CompareControl
}

// openGroup opens the replica. changed is called after every change of the control state.
func (cp *ControlPlane) openGroup(storage replica.GroupStorage, transport *replica.Transport, changed func()) (err error) {
	cp.cmachine = &controlMachine{control: cp.Cluster, changed: changed, HaltState: group.HaltState{End: cp.FailStop}}
	cp.ControlRaft, err = replica.OpenGroup(replica.GroupConfig{
		ID: uint32(control.ControlGroup), Self: cp.identity.ControlID, Storage: storage, Transport: transport,
		StateMachine: cp.cmachine, Timing: cp.cfg.Timing,
		Observer: controlObserver{cp.roleChanged}, OnRolledBack: cp.roleChanged.Notify, OnUnread: cp.cmachine.Halt,
		Logger: cp.Log.With("group", uint32(control.ControlGroup)),
	})
	return err
}

// controlMachine adapts Control to replica.StateMachine.
type controlMachine struct {
	control  *control.Control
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

type controlImage struct{ state *control.State }

func (i controlImage) Export(w io.Writer) error { return i.state.Snapshot(w) }
func (controlImage) Close()                     {}

// controlObserver signals changes of the control group's leader.
type controlObserver struct{ roles *wake.Notifier }

// Leading implements replica.Observer.
func (o controlObserver) Leading(uint64) { o.roles.Notify() }

// Following implements replica.Observer.
func (o controlObserver) Following(replica.ServerID, uint64) { o.roles.Notify() }

// Decide proposes a command to the control group, and waits until this member has applied the
// result. It retries with backoff, which is safe for all control commands.
func (cp *ControlPlane) Decide(ctx context.Context, c control.Command) (control.Reply, error) {
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	body := control.EncodeCommand(c)
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		reply, err := cp.DecideOnce(ctx, body)
		if err == nil {
			return reply, cp.Reach(ctx, reply.Version)
		}
		if !rpc.Repeatable(err) || cp.Ctx.Err() != nil {
			return control.Reply{}, err
		}
		if !backoff.Pause(ctx, wait) {
			return control.Reply{}, rpc.Indeterminate(err)
		}
	}
}

// DecideOrFail is like Decide, but returns a rejection as an error.
func (cp *ControlPlane) DecideOrFail(ctx context.Context, c control.Command) error {
	reply, err := cp.Decide(ctx, c)
	if err != nil {
		return err
	}
	return reply.Err()
}

// DecideOnce makes one attempt: locally if this member leads the control group, and otherwise by
// forwarding to the leader.
func (cp *ControlPlane) DecideOnce(ctx context.Context, body []byte) (control.Reply, error) {
	b, err := cp.proposeControl(ctx, body)
	var notLeader *rpc.NotLeaderError
	if errors.As(err, &notLeader) && notLeader.Leader != "" {
		b, err = cp.network.Call(ctx, notLeader.Leader, rpc.CallPropose, body)
	}
	if err != nil {
		return control.Reply{}, err
	}
	reply, err := control.DecodeReply(b)
	return reply, rpc.Damaged(err)
}

// proposeControl proposes an encoded command on the local replica, which must be the leader.
func (cp *ControlPlane) proposeControl(ctx context.Context, body []byte) ([]byte, error) {
	if _, leads := cp.ControlRaft.Leading(); !leads {
		return nil, cp.controlNotLeader()
	}
	if reply := control.Proposable(cp.Cluster.State(), body); reply.Code != control.OK {
		return control.EncodeReply(reply), nil
	}
	b, err := cp.ControlRaft.Propose(ctx, body)
	switch {
	case err == nil:
		return b, nil
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrGroupClosed):
		return nil, cp.controlNotLeader()
	case errors.Is(err, replica.ErrOverloaded):
		return nil, rpc.ErrOverloaded
	}
	return nil, rpc.Indeterminate(err)
}

func (cp *ControlPlane) controlNotLeader() error {
	e := &rpc.NotLeaderError{Group: control.ControlGroup}
	if leader, _, ok := cp.ControlRaft.Leader(); ok && leader.Member != string(cp.identity.ID) {
		e.Leader = control.MemberID(leader.Member)
	}
	return e
}

// Reach blocks until this member's control state has at least the given version.
func (cp *ControlPlane) Reach(ctx context.Context, version uint64) error {
	for {
		changed := cp.States.Changed()
		if cp.Cluster.State().Version >= version {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: the change is made but not seen here yet", rpc.ErrIndeterminate)
		}
	}
}

// agreedVersion returns the version of the control group leader's state, confirmed by a quorum
// check.
func (cp *ControlPlane) agreedVersion(ctx context.Context) (uint64, error) {
	if term, leads := cp.ControlRaft.Leading(); leads {
		version := cp.Cluster.State().Version
		if err := cp.ControlRaft.Confirm(ctx, term); err != nil {
			return 0, fmt.Errorf("%w: %w", rpc.ErrUnavailable, err)
		}
		return version, nil
	}
	var notLeader *rpc.NotLeaderError
	err := cp.controlNotLeader()
	if !errors.As(err, &notLeader) || notLeader.Leader == "" {
		return 0, err
	}
	b, err := cp.network.Call(ctx, notLeader.Leader, rpc.CallVersion, nil)
	if err != nil {
		return 0, err
	}
	d := &codec.Decoder{B: b}
	version := d.Uint(codec.NoLimit)
	return version, rpc.Damaged(d.Done())
}

// refreshTime is the timeout of one refresh.
const refreshTime = time.Second

// Refresh implements Node.Refresh.
func (cp *ControlPlane) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	version, err := cp.agreedVersion(ctx)
	if err != nil {
		return err
	}
	if err := cp.Reach(ctx, version); err != nil {
		return err
	}
	cp.Refreshed.Store(true)
	return nil
}

// AwaitRefresh retries Refresh until it succeeds or ctx ends.
func (cp *ControlPlane) AwaitRefresh(ctx context.Context) error {
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		if err := cp.Refresh(ctx); err == nil || !backoff.Pause(ctx, wait) {
			return err
		}
	}
}

// Agree is like Refresh, but wraps a failure in ErrUnavailable, for callers that cannot proceed
// with stale state.
func (cp *ControlPlane) Agree(ctx context.Context) error {
	if err := cp.Refresh(ctx); err != nil {
		return fmt.Errorf("%w: the control group does not answer: %w", rpc.ErrUnavailable, err)
	}
	return nil
}

// topology adapts ControlPlane to the router's Topology interface.
type topology struct{ plane *ControlPlane }

func (t topology) State() *control.State             { return t.plane.Cluster.State() }
func (t topology) Refresh(ctx context.Context) error { return t.plane.Refresh(ctx) }
func (t topology) Agree(ctx context.Context) error   { return t.plane.Agree(ctx) }

// DialsByName tells the router that its dialer is PeerServer.DialMember.
func (topology) DialsByName() {}

// Topology returns the control state as the member's router needs it.
func (cp *ControlPlane) Topology() router.Topology { return topology{cp} }
