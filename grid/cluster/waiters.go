package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// maxCallers bounds the requests that a replica keeps open. Whoever comes when
	// there are so many is told at once that the command waits.
	maxCallers = 1 << 16
)

// waiterRegistry is who stands at a leader for the answer of a waiting command. It costs
// no goroutine: the request's own is blocked, and the one that applies commands
// hands the answer over.
type waiterRegistry struct {
	mu struct {
		sync.Mutex
		by    map[waitingCommand]*openRequest
		count int
		// absent has the commands that may be waiting and have no request open. The
		// leader removes them as it parks them: see waiters_absent.go.
		absent map[waitingCommand]absentCaller
	}
}

// waitingCommand is the identity of a command in a group.
type waitingCommand struct {
	partition space.PartitionID
	session   space.SessionID
	sequence  uint64
}

// openRequest is one open request.
type openRequest struct {
	command waitingCommand
	// answer has one slot. Nil bytes say that the answer will not come here.
	answer chan []byte
	bell   chan struct{} // rung when there is an answer; one slot, shared by the commands of a request
	next   *openRequest  // another request for the same command: an older one, repeated
}

func (c *openRequest) deliver(reply []byte) {
	select {
	case c.answer <- reply:
	default: // it has one
	}
	wake.Signal(c.bell)
}

// join adds a request, before its command is proposed, so that no answer is
// missed; nil if there are too many. Whoever joins leaves.
func (cs *waiterRegistry) join(id waitingCommand, bell chan struct{}) *openRequest {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.count >= maxCallers {
		return nil
	}
	if cs.mu.by == nil {
		cs.mu.by = map[waitingCommand]*openRequest{}
	}
	c := &openRequest{command: id, answer: make(chan []byte, 1), bell: bell, next: cs.mu.by[id]}
	cs.mu.by[id] = c
	cs.mu.count++
	delete(cs.mu.absent, id)
	return c
}

// leave removes a request and returns the reply that it was handed, or nil. Unless the
// command has ended, its caller has grace to open the next request.
func (cs *waiterRegistry) leave(c *openRequest, ended bool, grace time.Duration) (reply []byte) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.unlinkLocked(c)
	select {
	case reply = <-c.answer:
	default:
	}
	if asked := space.Waits(reply); !ended && (reply == nil || asked) {
		cs.expectLocked(c.command, absentCaller{parkAt: time.Now().Add(grace), asked: asked})
	}
	return reply
}

func (cs *waiterRegistry) unlinkLocked(c *openRequest) {
	cs.mu.count--
	first := cs.mu.by[c.command]
	if first == c {
		if c.next == nil {
			delete(cs.mu.by, c.command)
		} else {
			cs.mu.by[c.command] = c.next
		}
		return
	}
	for first.next != c {
		first = first.next
	}
	first.next = c.next
}

// granted hands answers over. It runs on the applying goroutine, of followers
// too, and waits for nobody.
func (cs *waiterRegistry) granted(p space.PartitionID, grants []space.Grant) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.count == 0 && len(cs.mu.absent) == 0 {
		return
	}
	for _, g := range grants {
		id := waitingCommand{p, g.Session, g.Sequence}
		if !space.Waits(g.Reply) {
			delete(cs.mu.absent, id)
		}
		for c := cs.mu.by[id]; c != nil; c = c.next {
			c.deliver(g.Reply)
		}
	}
}

// release tells all that the answers will not come here: this replica does not
// lead any more.
func (cs *waiterRegistry) release() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.mu.by {
		for ; c != nil; c = c.next {
			c.deliver(nil)
		}
	}
}

// releaseOf does so for one partition, which may be leaving the group.
func (cs *waiterRegistry) releaseOf(p space.PartitionID) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range cs.mu.by {
		for ; c != nil && id.partition == p; c = c.next {
			c.deliver(nil)
		}
	}
}

// submitWaiting proposes commands that all may wait, and returns when one of them
// has its answer or is to be repeated, when WaitSlice is over, when ctx has ended, or
// when this replica does not lead any more. The outcome of the others says that they
// wait. They then do, as far as is known here: whoever sends them again learns more.
//
// Clients from before space.LevelAtomic get the two-phase hand-out too, because they
// repeat a command that waits. But they pause first if the answer took less than
// backoff.Max. To keep their latency, a request that is so young and still open counts
// as proof of life, and the leader repeats its commands itself.
func (h *groupReplica) submitWaiting(ctx context.Context, l *leadership, subs []Submission, ids []waitingCommand) []Outcome {
	arrived := time.Now()
	subs, oldClient := h.withConfirmation(subs)
	for {
		outs, repeat := h.awaitAnswers(ctx, l, subs, ids)
		if !repeat || !oldClient || ctx.Err() != nil || time.Since(arrived) >= backoff.Max {
			return outs
		}
	}
}

// withConfirmation returns waiting commands with space.FlagConfirm where their
// partitions have the level for it, and whether it had to add the flag to any.
func (h *groupReplica) withConfirmation(subs []Submission) (_ []Submission, added bool) {
	var c space.Command
	for i, sub := range subs {
		p := h.fsm.partition(sub.Partition)
		if p == nil || p.Level() < space.LevelAtomic || space.DecodeCommand(&c, sub.Command) != nil || c.Ops[0].Flags&space.FlagConfirm != 0 {
			continue
		}
		if !added {
			subs, added = slices.Clone(subs), true
		}
		c.Ops[0].Flags |= space.FlagConfirm
		subs[i].Command = c.Append(nil)
	}
	return subs, added
}

// awaitAnswers proposes the commands once and keeps the request open. repeat says
// that a partition has asked for one of them to be repeated.
func (h *groupReplica) awaitAnswers(ctx context.Context, l *leadership, subs []Submission, ids []waitingCommand) (outs []Outcome, repeat bool) {
	bell := make(chan struct{}, 1)
	cs := make([]*openRequest, 0, len(ids))
	for _, id := range ids {
		c := h.callers.join(id, bell)
		if c == nil {
			break
		}
		cs = append(cs, c)
	}
	outs = h.submit(ctx, l, subs)
	waits := func(out Outcome) bool { return out.Err == nil && space.Waits(out.Reply) }
	if len(cs) == len(ids) && !slices.ContainsFunc(outs, func(out Outcome) bool { return !waits(out) }) && h.serving() != nil {
		timer := time.NewTimer(rpc.WaitSlice)
		defer timer.Stop()
		select {
		case <-bell:
		case <-timer.C:
		case <-ctx.Done():
		case <-h.ctx.Done():
		}
	}
	grace := absentGrace
	if ctx.Err() != nil {
		grace = closedGrace
	}
	for i, c := range cs {
		ended := outs[i].Err == nil && !waits(outs[i])
		if reply := h.callers.leave(c, ended, grace); reply != nil && waits(outs[i]) {
			outs[i].Reply, repeat = reply, repeat || space.Waits(reply)
		}
	}
	return outs, repeat
}
