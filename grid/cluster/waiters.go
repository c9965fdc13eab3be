package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// maxCallers limits the requests that a replica holds open. Beyond it, a request is answered at
	// once that its command is waiting.
	maxCallers = 1 << 16
)

// waiterRegistry tracks the long polls on a leader: the open requests that wait for the reply to a
// blocking command. It needs no goroutine of its own. Each request blocks on its own goroutine, and
// the apply goroutine delivers the reply.
type waiterRegistry struct {
	mu struct {
		sync.Mutex
		by    map[waitingCommand]*openRequest
		count int
		// absent has the commands that may be waiting but have no open request. The leader removes them
		// when it parks them: see waiters_absent.go.
		absent map[waitingCommand]absentCaller
	}
}

// waitingCommand identifies a blocking command within a group.
type waitingCommand struct {
	partition space.PartitionID
	session   space.SessionID
	sequence  uint64
}

// openRequest is the registration of one request for one blocking command.
type openRequest struct {
	command waitingCommand
	// answer has capacity 1. A nil reply means that this replica will not deliver one.
	answer    chan []byte
	delivered chan struct{} // signalled on delivery; capacity 1, shared by the commands of a request
	next      *openRequest  // an older request for the same command, which this one retries
}

func (c *openRequest) deliver(reply []byte) {
	select {
	case c.answer <- reply:
	default: // it already has a reply
	}
	wake.Signal(c.delivered)
}

// join registers a request, or returns nil if there are too many. Call it before proposing the
// command, so that no reply is missed, and call leave afterwards.
func (cs *waiterRegistry) join(id waitingCommand, delivered chan struct{}) *openRequest {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.count >= maxCallers {
		return nil
	}
	if cs.mu.by == nil {
		cs.mu.by = map[waitingCommand]*openRequest{}
	}
	c := &openRequest{command: id, answer: make(chan []byte, 1), delivered: delivered, next: cs.mu.by[id]}
	cs.mu.by[id] = c
	cs.mu.count++
	delete(cs.mu.absent, id)
	return c
}

// leave unregisters a request and returns the reply delivered to it, or nil. Unless the command has
// ended, its caller gets the grace period to open the next request.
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

// granted delivers replies to open requests. It runs on the apply goroutine, also on followers, and
// never blocks on a request.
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

// release ends all open requests without a reply, because this replica has stopped leading.
func (cs *waiterRegistry) release() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.mu.by {
		for ; c != nil; c = c.next {
			c.deliver(nil)
		}
	}
}

// releaseOf is release for one partition, for example one that is leaving the group.
func (cs *waiterRegistry) releaseOf(p space.PartitionID) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, c := range cs.mu.by {
		for ; c != nil && id.partition == p; c = c.next {
			c.deliver(nil)
		}
	}
}

// submitWaiting proposes commands that are all blocking, and holds the request open. It returns
// when one command has its reply or must be resent, when WaitSlice has passed, when ctx ends, or
// when this replica stops leading. The other commands are reported as still waiting, as far as this
// replica knows; the client learns more by resending them.
//
// Clients that predate space.LevelAtomic also get the two-phase hand-out, because they resend a
// waiting command anyway. But they pause first if the answer took less than backoff.Max. To spare
// them that latency, a request that is still open and younger than backoff.Max counts as proof of
// liveness, and the leader resends its commands itself.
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

// withConfirmation sets space.FlagConfirm on the blocking commands whose partitions have the level
// for it, and reports whether it had to add the flag to any.
func (h *groupReplica) withConfirmation(subs []Submission) (_ []Submission, added bool) {
	var c space.Command
	for i, sub := range subs {
		p := h.FSM.Partition(sub.Partition)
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

// awaitAnswers proposes the commands once and holds the request open. repeat is true if a partition
// has asked for one of them to be resent.
func (h *groupReplica) awaitAnswers(ctx context.Context, l *leadership, subs []Submission, ids []waitingCommand) (outs []Outcome, repeat bool) {
	delivered := make(chan struct{}, 1)
	cs := make([]*openRequest, 0, len(ids))
	for _, id := range ids {
		c := h.callers.join(id, delivered)
		if c == nil {
			break
		}
		cs = append(cs, c)
	}
	outs = h.commit(ctx, l, subs)
	waits := func(out Outcome) bool { return out.Err == nil && space.Waits(out.Reply) }
	if len(cs) == len(ids) && !slices.ContainsFunc(outs, func(out Outcome) bool { return !waits(out) }) && h.serving() != nil {
		timer := time.NewTimer(rpc.WaitSlice)
		defer timer.Stop()
		select {
		case <-delivered:
		case <-timer.C:
		case <-ctx.Done():
		case <-h.Ctx.Done():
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
	return h.withholdIfSealed(outs), repeat
}
