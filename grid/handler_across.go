package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// A call that can use neither its group's memory nor the router alone (handler_routed.go) runs in a transaction on the member
// that leads the partition of its routing key. All callers of a hot key therefore share that member's queue and its
// batches. That applies to a contended call that uses several groups, to a retry, and below LevelMethods to every call of
// a method that was added with HandleAcross.
//
// From LevelSharedCalls on, the shared commit records the reply of each call under that call's identity. Below that level,
// and in a retry, which has closed its identity, a call writes a deduplication record instead, as one with a request id
// does. Without an id, the record is named after the identity of the call, and is kept only until the caller's last retry.

const (
	// identityMargin is how long the identity of a call outlives its caller's deadline. The transaction gets that
	// deadline, so that calls from this process and from others can share a batch.
	identityMargin = 5 * time.Second
	// recordMargin is how long such a record outlives the identity. It covers a transaction of the last retry,
	// and its commit in flight.
	recordMargin = cluster.DefaultTimeout + 2*cluster.TxnTime
)

// InvokeAcross runs such a call, and returns the operations of its response. left is the time until the
// call's identity expires. The handler runs on a goroutine of the pool, so that one which hangs blocks nobody.
func (h *handlerRegistry) InvokeAcross(ctx context.Context, call *cluster.Invocation, left time.Duration, pool *stack.Pool) ([]space.Op, error) {
	return h.invokeAcross(ctx, call, left, pool, false)
}

// TryAcross is InvokeAcross on a follower, which leaves a call to the leader after its second conflict. The first
// may be due to a stale replica.
func (h *handlerRegistry) TryAcross(ctx context.Context, call *cluster.Invocation, left time.Duration, pool *stack.Pool) ([]space.Op, error) {
	return h.invokeAcross(ctx, call, left, pool, true)
}

func (h *handlerRegistry) invokeAcross(ctx context.Context, call *cluster.Invocation, left time.Duration, pool *stack.Pool, onFollower bool) ([]space.Op, error) {
	handler, g := h.find(call), h.grid.Load()
	if handler == nil || g == nil {
		return nil, fmt.Errorf("%w: unit %s is being deployed", ErrUnavailable, call.Unit)
	}
	timeout := max(left-identityMargin, txqueue.RunTimeout)
	if handler.Timeout > 0 {
		timeout = min(timeout, max(2*handler.Timeout, cluster.DefaultTimeout))
	}
	ctx, cancel := context.WithTimeout(access.With(ctx, nil), timeout)
	defer cancel()
	x := &acrossCall{handler: handler, call: call, onFollower: onFollower, answer: make(chan error, 2)}
	if call.ID != "" || call.Repeat || g.unguarded.State().Level < space.LevelSharedCalls {
		if err := g.handle.OpenAnswers(ctx); err != nil {
			return nil, acrossError(err)
		}
		named := *call
		x.keep = handler.Remember
		if call.ID == "" {
			named.ID, x.keep = fmt.Sprintf("\x00%x.%x", call.Session, call.Sequence), left+recordMargin
		}
		x.recordKey = dedupKey(&named, g.Partitions())
	}
	x.trace = tracing.NewCall(ctx, call.Unit, call.Handler, string(g.node.Name()))
	defer x.trace.End()
	pool.Go(func() { x.answer <- acrossError(g.transact(ctx, hosting.OptionsOf(ctx), x.run)) })
	select {
	case err := <-x.answer:
		if err != nil {
			return nil, err
		}
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %s", ErrIndeterminate, context.Cause(ctx).Error())
	}
	x.trace.Commit("")
	ops := x.record.appendTo(nil)
	ops[len(ops)-1].Match = x.written
	return ops, nil
}

// acrossCall is one call that runs in Transact.
type acrossCall struct {
	handler *hostedHandler
	call    *cluster.Invocation
	// recordKey and keep are the key and the lease of its deduplication record. The key is nil if it needs none.
	recordKey []byte
	keep      time.Duration
	// onFollower says that this member does not lead, and rerun that the handler has run twice here.
	onFollower, rerun bool
	// waits says that the last run has needed the database's verdict, which no other route can get.
	waits bool
	// answer gets the result of the transaction, and before that the error of a run that is abandoned.
	answer    chan error
	abandoned atomic.Bool
	trace     *tracing.Call

	// record and written are the outcome of the last run, and the spaces that it wrote: see markWritten.
	record  dedupRecord
	written space.Seq
	// response backs that of the last run's source.
	response space.Op
}

// run is the function of the call's transaction.
func (x *acrossCall) run(s *gridSource) error {
	if x.abandoned.Load() {
		return errAbandoned
	}
	if x.onFollower && s.retried {
		if x.rerun {
			return rpc.ErrLeaderOnly
		}
		x.rerun = true
		s.queue.ForgetContended() // the queues are the leader's
	}
	tx := &s.tx
	new(handlerRun).attach(tx, x.call)
	s.unversioned = true
	if known, err := x.recall(s); known || err != nil {
		x.written = ^space.Seq(0) >> 1 // the first attempt may have written any space
		return err
	}
	defer x.countRoute(tx)
	var err error
	x.record.Response, err = x.handler.executeTraced(s, x.trace, x.abandon)
	x.waits = tx.verdict != nil
	if err == nil && tx.broken == nil && tx.conflict == nil {
		err = s.awaitVerdict() // here, so that a refusal is recorded
	}
	switch {
	case tx.broken != nil:
		return tx.broken
	case err != nil:
		// A refusal is recorded if it is to be remembered, or if an earlier attempt may still commit.
		if meant := x.record.refuse(x.handler.g, err); x.call.ID == "" && !x.call.Repeat || x.call.ID != "" && !meant {
			return x.handler.g.refusalOf(err)
		}
		tx.dropWrites()
	}
	x.written = tx.writtenSpaces()
	return x.recordOutcome(s)
}

// recall begins the outcome of a run, and reports whether the deduplication record already has it.
func (x *acrossCall) recall(s *gridSource) (known bool, err error) {
	if x.recordKey == nil {
		x.record = dedupRecord{}
		return false, nil
	}
	// A retry must not take its turn for this read: it has yet to get a slot, and the calls behind it hold those.
	s.queue.Bypass(true)
	defer s.queue.Bypass(false)
	x.record, known, err = x.handler.recall(&s.tx, x.recordKey)
	return known, err
}

// recordOutcome makes the commit of a run keep its outcome for a retry. A run without an effect needs that only if it has an id.
func (x *acrossCall) recordOutcome(s *gridSource) error {
	if x.recordKey != nil {
		value, err := Marshal(&x.record)
		if err != nil {
			return err
		}
		return s.tx.Write(answerSpace, Entry{Key: x.recordKey, Value: value, Kind: Fields, Lease: x.keep})
	}
	if call := x.call; s.tx.wrote() || len(s.tx.messages.list) > 0 {
		identity := space.Command{History: call.History, Session: call.Session, Sequence: call.Sequence, Acked: call.Acked, Deadline: call.Deadline}
		x.response = private.Space.SharedResponse(&identity, &space.Op{Value: x.record.Response, Match: x.written})
		x.response.Home, s.response = call.Partition, &x.response
	}
	return nil
}

// countRoute tells the handler's predictor whether the run has left the group of its call. While a key has a queue here, no
// call for it tries the memory of that group.
func (x *acrossCall) countRoute(tx *Tx) {
	if x.handler.route == nil || tx.imported != nil {
		return
	}
	table := x.handler.g.unguarded.State().Table
	home := table[x.call.Partition]
	x.handler.route.group.count(x.waits || slices.ContainsFunc(tx.order, func(e *txEntry) bool { return table[e.partition] != home }) ||
		slices.ContainsFunc(tx.queries, func(q txQuery) bool { return table[q.partition] != home }))
}

// writtenSpaces returns the spaces that a transaction writes: see markWritten.
func (tx *Tx) writtenSpaces() (written space.Seq) {
	for _, e := range tx.order {
		if e.written || e.acks() {
			written |= spaceBit(e.key.space)
		}
	}
	for i := range tx.imported {
		if opWrites(tx.imported[i]) {
			written |= spaceBit(tx.imported[i].Space)
		}
	}
	return written
}

// executeTraced is execute with a span for the run.
func (h *hostedHandler) executeTraced(s *gridSource, trace *tracing.Call, abandon func(error)) ([]byte, error) {
	tx := &s.tx
	outer, errorType := tx.ctx, ""
	tx.ctx = trace.BeginAttempt(outer)
	response, err := h.execute(tx, s, abandon)
	if tx.ctx = outer; err != nil {
		errorType = tracing.HandlerError
	}
	trace.EndAttempt(errorType)
	return response, err
}

// abandon answers the call while its handler still runs. No run commits after that.
func (x *acrossCall) abandon(err error) {
	x.abandoned.Store(true)
	x.answer <- err
}

// dropWrites turns a transaction into one that has only read.
func (tx *Tx) dropWrites() {
	tx.messages, tx.imported = txMessages{}, slices.DeleteFunc(tx.imported, opWrites)
	tx.overwritten, tx.verdict = nil, nil
	for _, x := range tx.order {
		if x.acks() {
			x.token, x.looked = Token{}, false
		}
		if x.written {
			x.dropped, x.written = true, false
		}
	}
}

// acrossError turns an error of Transact into one that a caller's router understands. It retries those that
// are caused by contention.
func acrossError(err error) error {
	_, refused := errors.AsType[*HandlerError](err)
	switch {
	case err == nil, refused, rpc.IsNoRoom(err):
		return err
	case errors.Is(err, ErrIndeterminate), errors.Is(err, space.ErrForgotten): // only a retry can learn why the identity is closed
		return fmt.Errorf("%w: %s", ErrIndeterminate, err.Error())
	case errors.Is(err, ErrLineFull):
		return ErrLineFull
	case txqueue.IsContention(err), errors.Is(err, ErrClosed):
		return fmt.Errorf("%w: %s", ErrUnavailable, err.Error())
	}
	return err
}
