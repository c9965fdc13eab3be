package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
)

const (
	// AnyRound bounds the commands by which one call waits in many partitions. Below
	// space.LevelAtomic it is how long a client that has died is still in line: in each
	// partition one entry may be held for it then, until the hold ends by itself.
	AnyRound = time.Minute
	// maxWaitBatch bounds the partitions whose commands share one request.
	maxWaitBatch = 1024
	// HoldTime is how long a partition reserves what a take may remove.
	HoldTime = 5 * time.Second
)

// WaitAny carries out an operation that waits, OpTakeMatch or OpClaimMatch, in
// whichever partition first has something for it, and returns that partition's
// reply. It waits in all partitions at once, in line in each: first come, first
// served, partition by partition.
//
// Only one partition's entries are taken or claimed. What others hand out in the
// same moment goes back to its old place, claims uncounted; a take is only
// reserved until it is known to be the one, so that nothing is lost if this
// process dies on the way: readers see a reserved entry, and its place is held
// for a few seconds at most. A claim is confirmed as in [Router.Wait].
//
// It ends like [Router.Wait]: with space.CodeNotFound when the time is up, with
// space.CodeCancelled when ctx ends, and with ErrIndeterminate if a take was
// decided on and its outcome is not known. After each minute it goes to the end of
// every line. Each wait costs two commands in every partition: a filter that names
// one partition is for Wait.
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

// waitRound waits once in all partitions. The reply is of code OK, or else says
// that nothing was found.
func (r *Router) waitRound(ctx context.Context, o space.Op) (space.Reply, error) {
	if o.Code == space.OpTakeMatch {
		o.Txn, o.Lease = space.TxnID{Session: r.mu.session, Number: r.txns.next()}, HoldTime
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

// anyWait is one round of a call that waits in many partitions.
type anyWait struct {
	r       *Router
	op      space.Op
	batches []*waitBatch

	granted chan *partitionWait // the first of all
	failed  chan error          // the first failure
	done    chan struct{}       // no lot waits any more

	mu      sync.Mutex
	waiting int // lots that wait yet
}

// waitBatch is the places of a call in partitions of one group, which share requests.
type waitBatch struct {
	w         *anyWait
	group     control.GroupID
	linkIndex int
	waits     []*partitionWait
}

// partitionWait is the place of a call in the line of one partition.
type partitionWait struct {
	w            *anyWait
	partition    space.PartitionID
	s            *session
	id           commandIdentity
	body         []byte // the encoded command; nil: it has no identity
	maybeApplied bool   // the command may have been applied
	reply        space.Reply
	answered     bool // finally
	kept         bool // what was granted is the caller's, or is not known
}

// newAnyWait makes the places of a round in all partitions.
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

// release gives back what the places have of the pool.
func (w *anyWait) release() {
	for _, l := range w.batches {
		w.r.waits.releaseLink(l.linkIndex)
		for _, p := range l.waits {
			p.s.release(p.id)
			w.r.waits.give(p.partition, p.s)
		}
	}
}

// batchDone notes that a lot does not wait any more.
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

// first returns the place that was granted something first, or nil.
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
	// Whatever came last came before that.
	select {
	case p := <-w.granted:
		return p, nil
	case err := <-w.failed:
		return nil, err
	default:
		return nil, nil
	}
}

// run keeps asking until all places are answered or the round is over. Whoever does
// not answer although the time is up is not there: nothing is known of what that
// partition has.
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

// errSilent is why a wait ends in which a group did not answer at the end.
var errSilent = errors.New("cluster: no answer in time")

func (l *waitBatch) newRetryLoop(ctx context.Context) *retryLoop {
	t := l.w.r.newRetryLoop(ctx, l.group)
	t.links = &l.w.r.waits.links[l.linkIndex]
	return t
}

// open returns the places that are not answered yet.
func (l *waitBatch) open() []*partitionWait {
	var open []*partitionWait
	for _, p := range l.waits {
		if !p.answered {
			open = append(open, p)
		}
	}
	return open
}

// send sends the commands of places once, and returns the first reason to send some
// again.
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

// handleOutcome takes in what a sending has brought.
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
		// What it may have been granted goes back by itself.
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

// accept makes what a place was granted the caller's. A take is done now; if its
// reservation is over by now, nothing was found.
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

// end cancels the places that wait, and gives back what others than the accepted
// one were granted. The caller does not wait for it; the router's Close does.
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

// cancel ends the waits of a lot, and takes in what they were granted before that.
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
		defer p.s.release(id) //nolint:revive,gocritic // when the lot is done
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

// giveBack gives back what places were granted that nobody has accepted. What it
// does not reach goes back by itself when its time is over.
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
