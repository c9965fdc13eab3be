package router

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// This file commits a run of a handler from any member, under the identity of the call. The home's command has the
// parts of its group and the response. If the run has used other groups, their parts are prepared first, and that
// command is also the decision.
//
// The home answers a command whose identity it knows with the recorded reply, which may be that of another run. So each
// command responds with a nonce, and a run's prepared parts commit only if the reply has it. The reply must not name
// the transaction instead: the caller can fetch it, and could then abort the parts of a commit.

// receiptAt is the place in the home's command of the response that has the nonce and the number of participants.
const receiptAt = 1

// errOtherRun means that the call has committed, but not with this run. A retry gets its reply.
var errOtherRun = rpc.Indeterminate(errors.New("cluster: an earlier attempt of the call has taken effect"))

// CommitCall commits one run of a call, and returns the reply for its caller. ops have their partitions in Home, and end
// with the response; CommitCall reorders them. A run after an aborted one needs a higher attempt. CommitCall blocks until
// all parts are installed or ctx ends. An error that does not match rpc.ErrIndeterminate means that the run has had no
// effect. It needs space.LevelGroups.
func CommitCall(ctx context.Context, r *Router, call *rpc.Invocation, attempt uint8, ops []space.Op) (reply []byte, err error) {
	table := r.State().Table
	own, others := splitRun(table, call.Partition, ops)
	c := callCommit{r: r, call: call, group: table[call.Partition], attempt: attempt, ops: own}
	if len(others) == 0 {
		return c.submit(ctx, space.Op{Code: space.OpPrepare, Flags: space.FlagCommit, Txn: r.txns.newID(ctx)}, 0)
	}
	if len(others) >= space.MaxParticipants {
		return nil, errTooLarge("a call that uses too many partitions of other groups")
	}
	t := r.txns
	if onlyReads(own, others) {
		if err := t.validate(ctx, others); err != nil {
			return nil, err
		}
		return c.submit(ctx, space.Op{Code: space.OpPrepare, Flags: space.FlagCommit, Txn: t.newID(ctx)}, 0)
	}
	ref, err := t.Begin(ctx, slices.Concat([]*TxnPart{{Partition: call.Partition}}, others))
	if err != nil {
		return nil, unavailable(rpc.WithoutDoubt(err))
	}
	t.inProgress.Add(1)
	defer t.inProgress.Add(-1)
	prepared, began := ref, time.Now()
	prepared.Partitions, prepared.Histories = ref.Partitions[1:], ref.Histories[1:]
	if err = t.prepare(ctx, ref, others, t.prepareLease()); err == nil {
		first, settled := t.decision(&prepared)
		if reply, err = c.submit(ctx, first, len(others)); err != nil {
			t.settleSoon(ref.Home, settled...)
		}
	} else {
		prepared = ref.mayBePrepared(others)
	}
	t.observe(began)
	if err = t.conclude(ctx, ref, prepared, err); err != nil {
		return nil, withoutRef(err)
	}
	return reply, nil
}

// onlyReads reports whether a run has only searched, and read entries that exist. It is validated without locks, as such
// a transaction is, so it keeps no writer away.
func onlyReads(own []space.Op, others []*TxnPart) bool {
	for len(own) > 0 && own[len(own)-1].Code == space.OpRespond {
		own = own[:len(own)-1]
	}
	return onlyChecks(&TxnPart{Ops: own}) && !slices.ContainsFunc(others, func(p *TxnPart) bool { return !onlyChecks(p) })
}

// withoutRef replaces a *TxnUnknownError, which does not cross the wire.
func withoutRef(err error) error {
	if unknown, ok := errors.AsType[*TxnUnknownError](err); ok {
		return rpc.Indeterminate(unknown.Reason)
	}
	return err
}

// splitRun sorts the operations of a run. own has those of the home, those of its group by ascending partition, and the
// response. The order within a partition stays.
func splitRun(table []control.GroupID, home space.PartitionID, ops []space.Op) (own []space.Op, others []*TxnPart) {
	const response = math.MaxUint16 + 1
	rank := func(o *space.Op) int {
		switch {
		case o.Code == space.OpRespond:
			return response
		case o.Home == home:
			return -1
		case table[o.Home] == table[home]:
			return int(o.Home)
		}
		return response + 1 + int(o.Home)
	}
	slices.SortStableFunc(ops, func(a, b space.Op) int { return cmp.Compare(rank(&a), rank(&b)) })
	end := len(ops)
	for end > 0 && rank(&ops[end-1]) > response {
		start := end - 1
		for start > 0 && rank(&ops[start-1]) == rank(&ops[start]) {
			start--
		}
		others, end = append(others, &TxnPart{Partition: ops[start].Home, Ops: ops[start:end]}), start
	}
	return ops[:end], others
}

// callCommit is the command of a run in the group of its home.
type callCommit struct {
	r       *Router
	call    *rpc.Invocation
	group   control.GroupID
	attempt uint8
	ops     []space.Op
}

// submit sends the command, which begins with first, and returns its reply if it has committed.
func (c *callCommit) submit(ctx context.Context, first space.Op, participants int) ([]byte, error) {
	first.Flags |= space.FlagSettled
	receipt := space.Op{Code: space.OpRespond, Match: space.Seq(rand.Int64() | 1), Limit: participants}
	out := submitFor(ctx, c.r, &c.r.phaseBatchers[c.group], c.group, rpc.Submission{Partition: c.call.Partition, Command: c.encode(&first, &receipt)})
	reply, err := decoded(out)
	switch {
	case out.Err != nil:
		return nil, out.Err
	case err != nil:
		return nil, rpc.Indeterminate(err)
	case reply.Code != space.OK:
		return nil, reply.Err()
	case len(reply.Results) <= receiptAt || reply.Results[receiptAt].Version != receipt.Match:
		return nil, errOtherRun
	}
	return out.Reply, nil
}

func (c *callCommit) encode(first, receipt *space.Op) []byte {
	call := c.call
	command := space.Command{History: call.History, Session: call.Session, Sequence: call.Sequence, Acked: call.Acked, Deadline: call.Deadline, Attempt: c.attempt}
	const usualOps = 8
	command.Ops = append(make([]space.Op, 0, usualOps), *first, *receipt)
	size, last := 2*commandMargin+len(first.Value), call.Partition
	for i := range c.ops {
		o := &c.ops[i]
		if o.Home != last && o.Code != space.OpRespond {
			command.Parts, last = append(command.Parts, space.Part{Partition: o.Home, Start: len(command.Ops)}), o.Home
		}
		command.Ops, size = append(command.Ops, *o), size+opMargin+len(o.Key)+len(o.Value)
	}
	return command.Append(make([]byte, 0, size))
}

// DecidedIn returns the home of the transaction that has recorded the reply of a call, whose own partition is p. It returns
// false if that transaction cannot have prepared parts in other groups.
func DecidedIn(p space.PartitionID, reply *space.Reply) (home space.PartitionID, prepared bool) {
	if reply.Seq != 0 || len(reply.Results) <= receiptAt || reply.Results[receiptAt].Count == 0 {
		return p, false
	}
	if shared := reply.Results[0].Count; shared > 0 { // see private.Space.SharedResponse
		p = space.PartitionID(shared - 1)
	}
	return p, true
}

// FinishCommitted installs the prepared parts of transactions that have committed. It blocks until that is done, or ctx ends.
func FinishCommitted(ctx context.Context, r *Router, txns []space.UnsettledTxn) error {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	var calls []*Call
	for _, x := range txns {
		calls = append(calls, finishing(TxnRef{ID: x.Txn, Partitions: x.Participants}, true)...)
	}
	r.txns.doUntilKnown(ctx, calls)
	return unfinished(calls)
}

// SubmitFor sends a command that has another client's identity to the leader of a group, and resends it until its
// outcome is known or ctx ends. It shares a request with r's own commits.
func SubmitFor(ctx context.Context, r *Router, g control.GroupID, sub rpc.Submission) rpc.Outcome {
	return submitFor(ctx, r, &r.writeBatchers[g], g, sub)
}

func submitFor(ctx context.Context, r *Router, w *requestBatcher, g control.GroupID, sub rpc.Submission) rpc.Outcome {
	end, ok := ctx.Deadline()
	if !ok {
		end = time.Now().Add(DefaultTimeout)
	}
	var asked control.MemberID
	out, doubt := rpc.Outcome{Err: rpc.ErrUnavailable}, false
	sent := len(sub.Command) <= maxBatchedCallBytes
	if sent {
		x := r.newWaiter()
		x.end = end
		x.subs, x.size = append(x.subs, sub), len(sub.Command)
		if w.submit(ctx, x, func() { r.flushWrites(ctx, w, g, x.end) }) != waiterDone {
			return rpc.Outcome{Err: rpc.Indeterminate(context.Cause(ctx))}
		}
		out, asked = x.outs[0], x.member
		out.Reply = slices.Clone(out.Reply) // it would pin the response of the whole batch
		r.recycle(x)
	}
	if out.Err == nil {
		return out
	}
	ctx, cancel := until(ctx, end)
	defer cancel()
	loop := r.newRetryLoop(ctx, g)
	defer loop.end()
	for loop.member = asked; out.Err != nil && rpc.Repeatable(out.Err); sent = true {
		if doubt = doubt || errors.Is(out.Err, rpc.ErrIndeterminate); sent && !loop.retry(out.Err) {
			break
		}
		svc, err := loop.service()
		if out = (rpc.Outcome{Err: err}); err == nil {
			out = svc.Submit(loop.attemptCtx, g, []rpc.Submission{sub})[0]
		}
	}
	// Only a reply that the partition has kept says what became of an earlier attempt.
	if reply, err := decoded(out); doubt && (err != nil || len(reply.Results) == 0) {
		return rpc.Outcome{Err: rpc.Indeterminate(errors.Join(err, reply.Err()))}
	}
	return out
}
