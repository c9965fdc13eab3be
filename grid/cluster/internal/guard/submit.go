package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Submit refuses commands one by one: a client sends those of many callers together.
func (s *service) Submit(ctx context.Context, g control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	outs := make([]rpc.Outcome, len(subs))
	passed := make([]rpc.Submission, 0, len(subs))
	var waiting []waiter
	var lockRequests []int // their places in subs
	var c space.Command
	check := s.checker()
	for i, sub := range subs {
		if outs[i].Err = s.admit(ctx, &check, sub.Command, &c); outs[i].Err != nil {
			continue
		}
		if outs[i].Err = s.confineToOwnTasks(ctx, &sub, &c); outs[i].Err != nil {
			continue
		}
		if len(c.Ops) == 1 && c.Ops[0].Wait > 0 {
			c.Ops[0].Target = s.Owner()
			sub.Command, waiting = c.Append(nil), append(waiting, newWaiter(sub.Partition, &c))
		}
		if isLockRequest(c.Ops) {
			lockRequests = append(lockRequests, i)
		}
		passed = append(passed, sub)
	}
	if len(passed) == 0 {
		return outs
	}
	answers := s.submit(ctx, g, passed, waiting)
	for i := range outs {
		if outs[i].Err == nil {
			outs[i], answers = answers[0], answers[1:]
		}
	}
	for _, i := range lockRequests {
		withholdHolders(&check, subs[i].Command, &outs[i])
	}
	return outs
}

// withholdHolders is Checker.WithholdHolders for an encoded request and its outcome.
func withholdHolders(check *access.Checker, command []byte, out *rpc.Outcome) {
	var c space.Command
	reply, err := space.DecodeReply(out.Reply)
	if errors.Join(out.Err, err, space.DecodeCommand(&c, command)) == nil && check.WithholdHolders(c.Ops, &reply) {
		out.Reply = reply.Append(nil)
	}
}

// admit decodes a command into c and checks it.
func (s *service) admit(ctx context.Context, check *access.Checker, command []byte, c *space.Command) error {
	if err := space.DecodeCommand(c, command); err != nil {
		return err
	}
	var newest space.ID
	for i := range c.Ops {
		o := &c.Ops[i]
		newest = max(newest, o.Space)
		// Locks outlast the check, and a reader may take them too.
		if (o.Code == space.OpPrepare || o.Code == space.OpTakeMatch) && o.Lease > router.TxnTime || o.Wait > router.MaxRound {
			return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a command holds entries for %v and waits for %v at most", router.TxnTime, router.MaxRound)}
		}
	}
	err := check.Ops(s.withoutTaskTokens(c.Ops))
	if errors.Is(err, space.ErrNoSpace) {
		if err = s.meet(ctx, newest); err == nil {
			*check = s.checker()
			err = check.Ops(s.withoutTaskTokens(c.Ops))
		}
	}
	return err
}

// submit passes commands on. A request that is kept open ends with the right to wait.
func (s *service) submit(ctx context.Context, g control.GroupID, subs []rpc.Submission, waiting []waiter) []rpc.Outcome {
	if len(waiting) < len(subs) {
		return s.inner.Submit(ctx, g, subs)
	}
	allowed, stop := s.While(ctx, func() error { return s.refusal(waiting) })
	outs := s.inner.Submit(allowed, g, subs)
	why := withdrawn(ctx, allowed)
	if stop(); why == nil {
		return outs
	}
	// The answer to a cancellation is that of the command: what was granted in time is not lost.
	outs = s.inner.Submit(ctx, g, cancellations(waiting))
	for i := range outs {
		reply, err := space.DecodeReply(outs[i].Reply)
		switch err = cmp.Or(outs[i].Err, err); {
		case err != nil:
			outs[i] = rpc.Outcome{Err: rpc.Indeterminate(err)}
		case errors.Is(reply.Err(), space.ErrCancelled):
			outs[i] = rpc.Outcome{Err: why}
		}
	}
	return outs
}
