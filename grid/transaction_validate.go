package grid

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// The function of Transact reads optimistically, so it may see entries that never existed
// together. Whatever it makes of that is discarded: an error, a panic or a write that is refused
// reaches the caller only after the read set has been validated.

// callValidated runs f. A panic goes on unless the reads behind it are out of date; then the run ends
// as one that has lost a conflict.
func (s *gridSource) callValidated(f func(*gridSource) error) (err error) {
	returned := false
	defer func() {
		if returned {
			return
		}
		if s.tx.conflict == nil {
			if unsure := s.validateReads(); isRetryable(unsure) {
				s.tx.conflict = unsure
			}
		}
		if s.tx.conflict != nil {
			_ = recover() // the next run decides
		}
	}()
	err = f(s)
	returned = true
	return err
}

// validatedError returns the run's error if its reads are still valid. Otherwise it returns a
// *retryableError, or the reason why validation failed.
func (s *gridSource) validatedError(failure error) error {
	late := s.tx.ctx.Err() != nil
	unsure := s.validateReads()
	switch {
	case unsure == nil:
		return failure
	case isRetryable(unsure):
		return unsure
	case late && s.readOnce(), s.tx.interruptedBy(failure):
		return failure
	case errors.Is(unsure, ErrIndeterminate): // a validation has no effect
		unsure = ErrUnavailable
	}
	// The failure is not wrapped: callers would branch on it.
	return fmt.Errorf("%w; nothing was changed, and the reads of the transaction could not be validated, so its error may be wrong: %s", unsure, failure.Error())
}

// validateReads checks that what the run has read still holds. It returns a *retryableError if not.
func (s *gridSource) validateReads() error {
	err := s.tx.source.commit(false)
	if errors.Is(err, ErrClaimed) || errors.Is(err, ErrTooLarge) {
		err = s.validateByPartition()
	}
	err = s.markRetryable(err)
	if err != nil && !isRetryable(err) && (s.queue.Speculative() || errors.Is(err, ErrNoSpace)) {
		return &retryableError{ErrConflict}
	}
	return err
}

// validateByPartition validates without locks, one partition after the other. It is for read
// sets that cannot be prepared: with a claimed entry, or over too many partitions. Each read held
// from when it was made until its check, so all of them held when the function returned.
func (s *gridSource) validateByPartition() error {
	parts, _ := s.parts(false)
	for _, p := range slices.Sorted(maps.Keys(parts)) {
		if err := s.send([]*cluster.TxnPart{parts[p]}, false); err != nil {
			return err
		}
	}
	return nil
}

// readOnce reports whether the run has read at most one key from its leader, which is always a
// consistent state. It may be that of a deposed leader, so it is trusted only if there was no time to ask.
func (s *gridSource) readOnce() bool {
	reads := 0
	for _, x := range s.tx.order {
		if x.looked && !x.acks() {
			reads++
		}
	}
	return reads <= 1 && len(s.tx.queries)+len(s.tx.imported) == 0 && !s.readView
}

// interruptedBy reports whether an error says that the run was cut short, and nothing about entries.
func (tx *Tx) interruptedBy(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrClosed) ||
		tx.ctx.Err() != nil && (errors.Is(err, tx.ctx.Err()) || errors.Is(err, context.Cause(tx.ctx)))
}

// refusedWrite reports whether a commit had no effect because of what the function wrote.
func refusedWrite(err error) bool {
	refused, ok := errors.AsType[*space.Error](err)
	if !ok || errors.Is(err, ErrIndeterminate) {
		return false
	}
	return slices.Contains([]space.Code{space.CodeClaimed, space.CodeInvalid, space.CodeTooLarge, space.CodeWrongKind}, refused.Code)
}
