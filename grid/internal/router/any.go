package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// AnyRound is the longest that one round of WaitAny's commands waits. Below space.LevelAtomic it
	// is also how long a dead client stays in the wait queues. During that time each partition may
	// reserve one entry for it, until the reservation expires.
	AnyRound = time.Minute
	// maxWaitBatch limits the partitions whose commands share one request.
	maxWaitBatch = 1024
	// HoldTime is how long a partition reserves an entry for a take.
	HoldTime = 5 * time.Second
)

// WaitAny runs a blocking OpTakeMatch or OpClaimMatch in all partitions at once, and returns the
// reply of the first partition that has a match. Each partition serves its wait queue in FIFO
// order.
//
// Entries are taken or claimed from one partition only. Entries that other partitions grant at the
// same time return to their old position, and such claims are not counted. A take only reserves its
// entries until its partition is chosen, so nothing is lost if this process dies in between. A
// reserved entry stays visible to readers, and the reservation lasts a few seconds at most. A claim
// is confirmed as in [Router.Wait].
//
// WaitAny ends like [Router.Wait]: with space.CodeNotFound on timeout, with space.CodeCancelled
// when ctx ends, and with ErrIndeterminate if the commit of a take has an unknown outcome. After
// each minute the call moves to the back of every queue. Each wait costs two commands in every
// partition, so use Wait for a filter that selects one partition.
func (r *Router) WaitAny(ctx context.Context, o space.Op) (space.Reply, error) {
	if o.Wait <= 0 || o.Code != space.OpTakeMatch && o.Code != space.OpClaimMatch {
		return space.Reply{}, &space.Error{Code: space.CodeInvalid, Detail: "a call that waits anywhere has an operation by filter, which says how long"}
	}
	for end := time.Now().Add(o.Wait); ; {
		left := time.Until(end)
		o.Wait = max(min(left, AnyRound), 1)
		reply, err := r.waitRound(ctx, o)
		switch {
		case err != nil || reply.Code == space.OK:
			return reply, err
		case ctx.Err() != nil:
			return cancelled(), nil //nolint:nilerr // the reply says it
		case left <= AnyRound && time.Now().After(end):
			return reply, nil
		}
	}
}

// waitRound runs one round of waiting in all partitions. The reply either has code OK or reports
// that nothing was found.
func (r *Router) waitRound(ctx context.Context, o space.Op) (space.Reply, error) {
	if o.Code == space.OpTakeMatch {
		o.Txn, o.Lease = space.TxnID{Session: r.mu.session, Number: r.txns.number.Add(1)}, HoldTime
	}
	w, err := r.newAnyWait(r.withConfirm(o))
	if err != nil {
		return space.Reply{}, err
	}
	round, stop := context.WithCancel(ctx)
	var batches sync.WaitGroup
	for _, l := range w.batches {
		batches.Go(func() {
			defer w.batchDone()
			if err := l.run(round); err != nil {
				w.fail(err)
			}
		})
	}
	won, failed := w.first(ctx)
	reply := space.Reply{Code: space.CodeAborted, Results: []space.Result{{Code: space.CodeNotFound}}}
	if won != nil {
		reply, failed = won.accept(ctx)
	}
	stop()
	w.end(&batches)
	return reply, failed
}

// anyWait is one round of a WaitAny call.
type anyWait struct {
	r       *Router
	op      space.Op
	batches []*waitBatch

	granted chan *partitionWait // the first wait to be granted entries
	failed  chan error          // the first failure
	done    chan struct{}       // closed when all batches have stopped waiting

	mu      sync.Mutex
	waiting int // batches that are still waiting
}

// waitBatch is a set of a call's waits in partitions of one group. They share requests.
type waitBatch struct {
	w         *anyWait
	group     control.GroupID
	linkIndex int
	waits     []*partitionWait
}

// partitionWait is a call's entry in the wait queue of one partition.
type partitionWait struct {
	w            *anyWait
	partition    space.PartitionID
	s            *session
	id           commandIdentity
	body         []byte // the encoded command; nil until it has an identity
	maybeApplied bool   // the command may have been applied
	reply        space.Reply
	answered     bool // the reply is final
	kept         bool // do not give the grant back: it was accepted, or is unknown
}

// newAnyWait sets up one round, with a wait for every partition.
func (r *Router) newAnyWait(o space.Op) (*anyWait, error) {
	w := &anyWait{r: r, op: o, granted: make(chan *partitionWait, 1), failed: make(chan error, 1), done: make(chan struct{})}
	for g, partitions := range r.Groups() {
		for batch := range slices.Chunk(partitions, maxWaitBatch) {
			over, ok := 0, g != 0
			if ok {
				over, ok = r.waits.acquireLink()
			}
			if !ok {
				w.release()
				if g == 0 {
					return nil, errNoPartition(batch[0])
				}
				return nil, rpc.ErrOverloaded
			}
			l := &waitBatch{w: w, group: control.GroupID(g), linkIndex: over}
			for _, p := range batch {
				l.waits = append(l.waits, &partitionWait{w: w, partition: p, s: r.waits.take(p)})
			}
			w.batches = append(w.batches, l)
		}
	}
	w.waiting = len(w.batches)
	return w, nil
}

// release returns the round's links and sessions to the pool.
func (w *anyWait) release() {
	for _, l := range w.batches {
		w.r.waits.releaseLink(l.linkIndex)
		for _, p := range l.waits {
			p.s.release(p.id)
			w.r.waits.give(p.partition, p.s)
		}
	}
}

// batchDone records that a batch has stopped waiting.
func (w *anyWait) batchDone() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting--; w.waiting == 0 {
		close(w.done)
	}
}

func (w *anyWait) fail(err error) {
	select {
	case w.failed <- err:
	default:
	}
}

// first returns the first wait that was granted entries, or nil.
func (w *anyWait) first(ctx context.Context) (*partitionWait, error) {
	select {
	case p := <-w.granted:
		return p, nil
	default:
	}
	select {
	case p := <-w.granted:
		return p, nil
	case err := <-w.failed:
		return nil, err
	case <-ctx.Done():
		return nil, nil
	case <-w.done:
	}
	// A batch reports its grant or failure before done is closed, so check once more.
	select {
	case p := <-w.granted:
		return p, nil
	case err := <-w.failed:
		return nil, err
	default:
		return nil, nil
	}
}

// run resends the commands until all waits are answered or the round ends. A group that has not
// answered by the timeout is reported as unavailable, because the contents of its partitions are
// unknown.
func (l *waitBatch) run(round context.Context) error {
	ctx, cancel := context.WithTimeout(round, l.w.op.Wait+WaitMargin)
	defer cancel()
	loop := l.newRetryLoop(ctx)
	defer func() { loop.end() }()
	for open := l.open(); len(open) > 0; open = l.open() {
		sent := time.Now()
		err := l.send(loop, open)
		switch {
		case round.Err() != nil:
			return nil
		case l.w.r.closed.Load():
			return rpc.ErrAfterClose
		case err == nil:
			loop.end()
			loop = l.newRetryLoop(ctx)
			asked := slices.ContainsFunc(open, func(p *partitionWait) bool { return retryNow(&p.reply) })
			if !asked && len(l.open()) == len(open) && time.Since(sent) < backoff.Max {
				backoff.Pause(ctx, backoff.Max)
			}
		case !rpc.Repeatable(err):
			return err
		default:
			loop.retry(err)
		}
		if ctx.Err() != nil && round.Err() == nil && len(l.open()) > 0 {
			return fmt.Errorf("%w: group %d: %w", rpc.ErrUnavailable, l.group, rpc.WithoutDoubt(errors.Join(errSilent, loop.reason)))
		}
	}
	return nil
}

// errSilent is the reason for a wait that timed out without a final answer from a group.
var errSilent = errors.New("cluster: no answer in time")

func (l *waitBatch) newRetryLoop(ctx context.Context) *retryLoop {
	t := l.w.r.newRetryLoop(ctx, l.group)
	t.links = &l.w.r.waits.links[l.linkIndex]
	return t
}

// open returns the waits that have no final reply yet.
func (l *waitBatch) open() []*partitionWait {
	var open []*partitionWait
	for _, p := range l.waits {
		if !p.answered {
			open = append(open, p)
		}
	}
	return open
}

// send sends the commands of the waits once. It returns the first non-retryable error, or else the
// first retryable one.
func (l *waitBatch) send(t *retryLoop, waits []*partitionWait) (reason error) {
	r := l.w.r
	svc, err := t.service()
	if err != nil {
		return err
	}
	ctx := t.attemptCtx
	subs := make([]rpc.Submission, len(waits))
	for i, p := range waits {
		if p.body == nil {
			budget := l.w.op.Wait + WaitMargin + dedupMargin
			if p.id, err = r.identifyIn(ctx, l.group, svc, p.partition, p.s, budget); err != nil {
				return err
			}
			p.body = p.command(p.id, l.w.op)
		}
		subs[i] = rpc.Submission{Partition: p.partition, Command: p.body}
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.WaitSlice+WaitMargin)
	defer cancel()
	for i, out := range svc.Submit(ctx, l.group, subs) {
		err := waits[i].handleOutcome(out)
		if err != nil && (reason == nil || rpc.Repeatable(reason) && !rpc.Repeatable(err)) {
			reason = err
		}
	}
	return reason
}

func (p *partitionWait) command(id commandIdentity, o space.Op) []byte {
	c := space.Command{
		History: id.history, Session: p.s.id, Sequence: id.sequence, Acked: id.acked, Deadline: id.deadline, Ops: []space.Op{o},
	}
	return c.Append(nil)
}

// handleOutcome processes the outcome of one attempt.
func (p *partitionWait) handleOutcome(out rpc.Outcome) error {
	reply, err := decoded(out)
	if errors.Is(err, rpc.ErrIndeterminate) {
		p.maybeApplied = true
	}
	if err != nil {
		return err
	}
	switch v, err := p.w.r.classifyReply(p.partition, reply.Code, p.maybeApplied); v {
	case retryLater:
		return err
	case outcomeLost:
		// Anything that was granted is released when its reservation or claim expires.
		p.answered, p.kept = true, true
		return nil
	case noEffect:
		p.s.release(p.id)
		p.body = nil
		return err
	}
	if reply.Code == space.CodeWaiting {
		p.reply, p.maybeApplied = reply, true
		return nil
	}
	p.reply, p.answered = reply, true
	switch err := reply.Err(); {
	case err == nil:
		select {
		case p.w.granted <- p:
		default:
		}
	case !errors.Is(err, space.ErrNotFound):
		p.w.fail(err)
	}
	return nil
}

func decoded(out rpc.Outcome) (space.Reply, error) {
	if out.Err != nil {
		return space.Reply{}, out.Err
	}
	reply, err := space.DecodeReply(out.Reply)
	return reply, rpc.Damaged(err)
}

// accept hands this wait's grant to the caller. A take is committed here; if its reservation has
// expired, the reply says that nothing was found.
func (p *partitionWait) accept(ctx context.Context) (space.Reply, error) {
	p.kept = true
	if p.w.op.Code == space.OpClaimMatch {
		return p.reply, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTime)
	defer cancel()
	c := &Call{Partition: p.partition, Ops: []space.Op{{Code: space.OpFinish, Txn: p.w.op.Txn, Flags: space.FlagCommit}}}
	p.w.r.Do(ctx, []*Call{c})
	switch err := Failure(c); {
	case err == nil:
		return p.reply, nil
	case errors.Is(err, errUnprepared):
		return space.Reply{Code: space.CodeAborted, Results: []space.Result{{Code: space.CodeNotFound}}}, nil
	default:
		return space.Reply{}, err
	}
}

// end cancels the remaining waits and gives back every grant except the accepted one. It runs in
// the background: the caller does not wait for it, but Router.Close does.
func (w *anyWait) end(batches *sync.WaitGroup) {
	pool := w.r.waits.mu
	finish := func() {
		defer w.release()
		batches.Wait()
		ctx, cancel := context.WithTimeout(pool.ctx, cancelTime)
		defer cancel()
		var cancels sync.WaitGroup
		for _, l := range w.batches {
			cancels.Go(func() { l.cancel(ctx) })
		}
		cancels.Wait()
		w.giveBack(ctx)
	}
	pool.Lock()
	closed := pool.closed
	if !closed {
		pool.ends.Go(finish)
	}
	pool.Unlock()
	if closed {
		finish()
	}
}

// cancel cancels the waits of a batch, and records what they were granted before the cancellation.
func (l *waitBatch) cancel(ctx context.Context) {
	var waits []*partitionWait
	var subs []rpc.Submission
	for _, p := range l.waits {
		if p.body == nil || p.answered {
			continue
		}
		id, ok := p.s.after(p.id)
		if !ok {
			continue
		}
		defer p.s.release(id) //nolint:revive,gocritic // when the batch is done
		command := p.command(id, space.Op{Code: space.OpCancel, Target: p.id.sequence})
		waits, subs = append(waits, p), append(subs, rpc.Submission{Partition: p.partition, Command: command})
	}
	loop := l.newRetryLoop(ctx)
	defer loop.end()
	for len(subs) > 0 {
		svc, err := loop.service()
		var again []rpc.Submission
		var waiting []*partitionWait
		if err == nil {
			for i, out := range svc.Submit(loop.attemptCtx, l.group, subs) {
				reply, failed := decoded(out)
				if failed == nil && reply.Code == space.CodeBusy {
					failed = rpc.ErrOverloaded
				}
				if failed != nil && rpc.Repeatable(failed) {
					again, waiting, err = append(again, subs[i]), append(waiting, waits[i]), failed
					continue
				}
				waits[i].reply, waits[i].answered = reply, true
			}
			subs, waits = again, waiting
		}
		if len(subs) > 0 && (l.w.r.closed.Load() || !loop.retry(err)) {
			return
		}
	}
}

// giveBack releases the grants that were not accepted. A grant in an unreachable partition is
// released when it expires.
func (w *anyWait) giveBack(ctx context.Context) {
	var calls []*Call
	for _, l := range w.batches {
		for _, p := range l.waits {
			if p.kept || !p.answered || p.reply.Code != space.OK {
				continue
			}
			c := &Call{Partition: p.partition}
			if w.op.Code == space.OpTakeMatch {
				c.Ops = []space.Op{{Code: space.OpFinish, Txn: w.op.Txn}}
			} else {
				for _, e := range p.reply.Results[0].Entries {
					c.Ops = append(c.Ops, space.Op{Code: space.OpNack, Space: w.op.Space, Token: e.Token, Flags: space.FlagUncounted})
				}
				c.Independent = true
			}
			calls = append(calls, c)
		}
	}
	if len(calls) > 0 {
		w.r.Do(ctx, calls)
	}
}
