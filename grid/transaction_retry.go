package grid

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// transactionWait and transactionWaitMax are the initial and the maximum backoff before a
// conflicting transaction is retried.
const (
	transactionWait    = time.Millisecond
	transactionWaitMax = 100 * time.Millisecond
)

// transact is the retry loop of Transact. Each run has a source of its own.
func (g *Grid) transact(ctx context.Context, options hosting.Options, f func(*gridSource) error) error {
	if g.closed.Load() {
		return ErrClosed
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cluster.DefaultTimeout)
		defer cancel()
	}
	var before error // why the previous attempt failed
	version, confirmed := g.unguarded.State().Version, g.remote == nil
	s := &gridSource{g: g, queue: g.keyQueues.Begin(ctx, g.router), unversioned: options.Unversioned, port: options.Txn}
	for wait, onSnapshot := transactionWait, false; ; {
		s.tx, s.inTransact = Tx{ctx: ctx, source: s}, true
		var err error
		if onSnapshot {
			err = s.runOnSnapshot(f)
		} else {
			err = s.run(f)
		}
		switch err = s.endVerdict(err); {
		case err == nil:
			s.publishCommitted()
			return nil
		case isRetryable(err):
			s.tx.countRetry(err)
			before = err
		case before != nil && ctx.Err() != nil && errors.Is(err, ErrUnavailable):
			// The timeout hit in the middle of a retry.
			return fmt.Errorf("grid: the transaction met others until its time was up: %w", errors.Join(before, err))
		case !confirmed && !errors.Is(err, ErrIndeterminate) && g.remote.Outdated(err, version):
			confirmed = true // one more run decides, whatever else changes meanwhile
		default:
			return err
		}
		s.locked.await(ctx)
		queue, queued := s.queue.Retry()
		onSnapshot = s.prefersSnapshot()
		if !queued {
			backoff.Pause(ctx, wait)
			wait = min(2*wait, transactionWaitMax)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("grid: the transaction met others until its time was up: %w", err)
		}
		s = &gridSource{g: g, queue: queue, unversioned: options.Unversioned, port: options.Txn, retried: true, writer: s.writer, needsGuards: s.needsGuards, locked: s.locked}
	}
}

// run runs f once and commits.
func (s *gridSource) run(f func(*gridSource) error) error {
	defer s.queue.EndTurn()
	err := s.callValidated(f)
	s.writer = s.writer || err == nil && s.wrote()
	if err == nil && s.tx.conflict == nil {
		err = s.awaitVerdict()
	}
	switch {
	case s.tx.conflict != nil:
		return &retryableError{s.tx.conflict}
	case err != nil:
		return s.validatedError(err)
	}
	if err = s.markRetryable(s.tx.source.commit(true)); refusedWrite(err) {
		if unsure := s.validateReads(); isRetryable(unsure) {
			return unsure
		}
	}
	return err
}

// retryableError marks an error that another attempt may avoid.
type retryableError struct{ error }

func (e *retryableError) Unwrap() error { return e.error }

// isRetryable reports whether a transaction should be retried.
func isRetryable(err error) bool {
	_, met := errors.AsType[*retryableError](err)
	return met
}

// markRetryable wraps a commit error in a retryableError if it is caused by contention or is
// transient.
func (s *gridSource) markRetryable(err error) error {
	if txqueue.IsContention(err) && !rpc.IsNoRoom(err) && (s.port == nil || !txqueue.OutOfMemory(err)) { // a port's client is told, as for a plain write
		return &retryableError{err}
	}
	if errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrClosed) && s.tx.ctx.Err() == nil {
		return &retryableError{err}
	}
	return err
}
