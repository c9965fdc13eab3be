package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// handOverAgain is how often a leader that wants to step down polls for a voter that has caught up.
	handOverAgain = 20 * time.Millisecond
	// deployedPatience is how long a leader that has to go waits for a voter with its units to catch up, before it
	// settles for one without. It is half of the time that a stopping member has for that.
	deployedPatience = time.Second
)

// Group is a raft group, its state machine and this replica's role in it. All parts of a replica share it.
type Group struct {
	ID         control.GroupID
	Self       replica.ServerID
	Attempt    uint64 // the bootstrap attempt that created the replica's state
	DurableLog bool   // the log survives this process
	Log        *slog.Logger
	Ctx        context.Context  // ends when the replica closes
	Control    *control.Control // the member's copy of the control state
	Order      Oracle

	Staying   func(control.MemberID) bool // the member is alive, and neither draining nor leaving
	Deploying func(control.MemberID) bool // the member's units are not deployed yet

	FSM    *FSM
	Raft   *replica.Group
	Opened atomic.Bool // Raft is set; raft may call back before that
	// Quarantined means that this replica's state differs from the others' or is lost, and must not be
	// read any more. It is never cleared: a new replica replaces this one.
	Quarantined atomic.Bool

	Term atomic.Uint64 // the raft term in which this replica leads; 0 if it does not
	// Leadership returns the term in which this replica may serve, or nil. The owner decides when it has taken over.
	Leadership func() *Leadership
}

// NotLeader returns a NotLeaderError that names the current leader, if it is known.
func (h *Group) NotLeader() error {
	e := &rpc.NotLeaderError{Group: h.ID}
	if leader, _, ok := h.Raft.Leader(); ok && leader.Member != h.Self.Member {
		e.Leader = control.MemberID(leader.Member)
	}
	return e
}

// Translate converts an error of the raft group to an error of Service.
func (h *Group) Translate(err error) error {
	if err == nil {
		return nil
	}
	var notLeader *replica.NotLeaderError
	switch {
	case errors.As(err, &notLeader):
		e := &rpc.NotLeaderError{Group: h.ID}
		if notLeader.Leader.Member != h.Self.Member {
			e.Leader = control.MemberID(notLeader.Leader.Member)
		}
		return e
	case errors.Is(err, replica.ErrOverloaded):
		return rpc.ErrOverloaded
	case errors.Is(err, replica.ErrCommandTooLarge):
		return &space.Error{Code: space.CodeTooLarge, Detail: "command", Hint: "split it"}
	case errors.Is(err, replica.ErrNotLeader), errors.Is(err, replica.ErrGroupClosed):
		return &rpc.NotLeaderError{Group: h.ID}
	}
	return rpc.Indeterminate(err)
}

// Approved reports whether the control group has accepted the bootstrap attempt that created this
// replica's state. Until then another attempt may replace it, so the replica must not serve.
func (h *Group) Approved() bool {
	g, ok := h.Control.State().Group(h.ID)
	return ok && g.Stage == control.Serving && g.Bootstrap.Attempt == h.Attempt
}

// Members returns the replicas of the raft group, and for each whether it is a voter.
func (h *Group) Members() map[replica.ServerID]bool {
	members := map[replica.ServerID]bool{}
	for _, m := range h.Raft.Status().Members {
		members[m.ID] = m.Voter
	}
	return members
}

// Transfer transfers leadership to another replica.
func (h *Group) Transfer(ctx context.Context, to replica.ServerID) error {
	h.Log.Info("hands over", "to", to.String())
	return h.Raft.Transfer(ctx, to)
}

// HandOver transfers leadership to any other voter. It waits for one to catch up as long as some
// voter is alive and not leaving. It reports whether another replica leads or is about to. A voter that is
// deploying is chosen only if there is no other, or after deployedPatience.
func (h *Group) HandOver(ctx context.Context) bool {
	began := time.Now()
	deploying := func(m replica.GroupMember) bool { return h.Deploying(control.MemberID(m.ID.Member)) }
	for hope := true; hope && h.Term.Load() != 0; {
		hope = false
		voters := slices.DeleteFunc(ByFitness(h.Control.State(), h.Raft), func(m replica.GroupMember) bool {
			return !m.Voter || m.ID == h.Self || !h.Staying(control.MemberID(m.ID.Member))
		})
		if deployed := slices.DeleteFunc(slices.Clone(voters), deploying); len(deployed) > 0 && time.Since(began) < deployedPatience {
			voters = deployed
		}
		for _, m := range voters {
			if h.Raft.CaughtUp(m.ID) && h.Transfer(ctx, m.ID) == nil {
				return true
			}
			hope = true
		}
		hope = hope && backoff.Pause(ctx, handOverAgain)
	}
	return h.Term.Load() == 0
}

// Inspect runs fn while no command is being applied. fn must be read-only.
func (h *Group) Inspect(ctx context.Context, fn func()) error {
	if err := h.Raft.Inspect(ctx, fn); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	return nil
}

// Closing returns the error for a failed Group.Inspect.
func (h *Group) Closing(err error) error {
	return fmt.Errorf("%w: the replica of group %d is closing, or the request's time is up: %w", rpc.ErrUnavailable, h.ID, rpc.WithoutDoubt(err))
}

// ByFitness returns the members of a raft group, with those that should not lead last.
func ByFitness(s *control.State, g *replica.Group) []replica.GroupMember {
	var fit, unfit []replica.GroupMember
	for _, m := range g.Status().Members {
		if control.ShouldLead(s, control.MemberID(m.ID.Member)) {
			fit = append(fit, m)
		} else {
			unfit = append(unfit, m)
		}
	}
	return append(fit, unfit...)
}
