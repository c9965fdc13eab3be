package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/codec"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/router"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

// controlMachine is the control group's state machine as a replica drives it.
type controlMachine struct {
	control  *Control
	changed  func()
	since    uint64 // the entry that has made the state; see madeAt
	restored bool   // the state came with a snapshot, and since is not known
	haltState
}

var _ replica.StateMachine = (*controlMachine)(nil)

// Apply implements replica.StateMachine.
func (m *controlMachine) Apply(index uint64, commands [][]byte) [][]byte {
	before := m.control.State()
	replies := make([][]byte, len(commands))
	for i, c := range commands {
		if m.err != nil {
			return replies
		}
		replies[i] = m.control.Apply(c)
		if err := m.control.Unread(); err != nil {
			m.halt(err)
		}
	}
	if m.control.State() != before {
		m.since, m.restored = index, false
		m.changed()
	}
	return replies
}

// Image implements replica.StateMachine. A State never changes.
func (m *controlMachine) Image() (replica.Image, error) {
	if m.err != nil {
		return nil, m.err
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

// controlObserver wakes what depends on who leads the control group.
type controlObserver struct{ n *Node }

// Leading implements replica.Observer.
func (o controlObserver) Leading(uint64) { o.n.roles.Ring() }

// Following implements replica.Observer.
func (o controlObserver) Following(replica.ServerID, uint64) { o.n.roles.Ring() }

// Control implements Service. Commands by which members settle among themselves
// who holds what are refused.
func (n *Node) Control(ctx context.Context, c Command) (Reply, error) {
	own := control.MembersOwn(c)
	switch c := c.(type) {
	case *DismissMember:
		return n.dismissal.dismiss(ctx, c)
	case *RaiseLevel:
		return levelUpgrader{n}.raiseLevel(ctx, c)
	case *Form, *AdmitMember, *SetVoters, *SetReplicas, *BeginBootstrap, *EndBootstrap, *MendReplica, *control.SetAccess, *control.SetDiverged:
		own = true
	}
	if own {
		return Reply{Code: CodeInvalid, Version: n.control.State().Version, Detail: "members settle this among themselves"}, nil
	}
	return n.decide(ctx, c)
}

// decide proposes a command to the control group until it is settled and this
// member has what came of it. Commands to the control group may be repeated.
func (n *Node) decide(ctx context.Context, c Command) (Reply, error) {
	ctx, cancel := router.Bounded(ctx)
	defer cancel()
	body := EncodeCommand(c)
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		reply, err := n.decideOnce(ctx, body)
		if err == nil {
			return reply, n.reach(ctx, reply.Version)
		}
		if !rpc.Repeatable(err) || n.ctx.Err() != nil {
			return Reply{}, err
		}
		if !backoff.Pause(ctx, wait) {
			return Reply{}, rpc.Indeterminate(err)
		}
	}
}

// decideOrFail is decide for callers to whom a refusal is an error like any other.
func (n *Node) decideOrFail(ctx context.Context, c Command) error {
	reply, err := n.decide(ctx, c)
	if err != nil {
		return err
	}
	return reply.Err()
}

// decideOnce proposes here if this member leads the control group, and at the
// leader otherwise.
func (n *Node) decideOnce(ctx context.Context, body []byte) (Reply, error) {
	b, err := n.proposeControl(ctx, body)
	var notLeader *NotLeaderError
	if errors.As(err, &notLeader) && notLeader.Leader != "" {
		b, err = n.call(ctx, notLeader.Leader, rpc.CallPropose, body)
	}
	if err != nil {
		return Reply{}, err
	}
	reply, err := DecodeReply(b)
	return reply, rpc.Damaged(err)
}

// proposeControl proposes an encoded command here.
func (n *Node) proposeControl(ctx context.Context, body []byte) ([]byte, error) {
	if _, leads := n.cgroup.Leading(); !leads {
		return nil, n.controlNotLeader()
	}
	if reply := control.Proposable(n.control.State(), body); reply.Code != OK {
		return EncodeReply(reply), nil
	}
	b, err := n.cgroup.Propose(ctx, body)
	switch {
	case err == nil:
		return b, nil
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrGroupClosed):
		return nil, n.controlNotLeader()
	case errors.Is(err, replica.ErrOverloaded):
		return nil, ErrOverloaded
	}
	return nil, rpc.Indeterminate(err)
}

func (n *Node) controlNotLeader() error {
	e := &NotLeaderError{Group: ControlGroup}
	if leader, _, ok := n.cgroup.Leader(); ok && leader.Member != string(n.name) {
		e.Leader = MemberID(leader.Member)
	}
	return e
}

// reach waits until this member has the control state at a version.
func (n *Node) reach(ctx context.Context, version uint64) error {
	for {
		changed := n.states.Heard()
		if n.control.State().Version >= version {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: the change is made but not seen here yet", ErrIndeterminate)
		}
	}
}

// agreedVersion asks the control group's leader for the version of its state.
func (n *Node) agreedVersion(ctx context.Context) (uint64, error) {
	if term, leads := n.cgroup.Leading(); leads {
		version := n.control.State().Version
		if err := n.cgroup.Confirm(ctx, term); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		return version, nil
	}
	var notLeader *NotLeaderError
	err := n.controlNotLeader()
	if !errors.As(err, &notLeader) || notLeader.Leader == "" {
		return 0, err
	}
	b, err := n.call(ctx, notLeader.Leader, rpc.CallVersion, nil)
	if err != nil {
		return 0, err
	}
	d := &codec.Decoder{B: b}
	version := d.Uint(codec.NoLimit)
	return version, rpc.Damaged(d.Done())
}
