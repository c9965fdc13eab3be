package router

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// errMetLock is the retry reason of a call that hit a transaction's lock.
var errMetLock = fmt.Errorf("%w: %w", rpc.ErrOverloaded, space.CodeLocked.Err())

// retryIfLocked prepares a retry of a call that hit a transaction's lock, since such locks are
// short-lived. It returns errMetLock if the call must be resent, and nil otherwise. Each attempt of
// a command is a new proposal for the same request, and at most one takes effect.
func (r *Router) retryIfLocked(c *Call) error {
	switch {
	case c.Once:
		return nil
	case c.Independent && !c.Isolated && c.part == nil && len(c.Reply.Results) == 1 && c.Reply.Results[0].Code == space.CodeLocked &&
		r.State().Level >= space.LevelAtomic:
		// An isolated command keeps its identity over its retries, so the leader can reserve its key for it.
		r.release(c)
		c.Isolated, c.begun, c.maybeApplied = true, false, false
		c.attempt++
		return errMetLock
	case c.Independent && !c.Isolated:
		if r.lockedPart(c) {
			return errMetLock
		}
		return nil
	case c.Reply.Code != space.CodeAborted || c.attempt == space.FinalAttempt || !errors.Is(c.Reply.Err(), space.ErrLocked):
		return nil
	}
	c.attempt++
	c.encode(r.mu.session)
	// The previous attempt has been answered, and had no effect.
	c.maybeApplied = false
	return errMetLock
}

// callPart holds the state of an independent call while its locked operations are retried. The
// retry is a separate command with a new identity.
type callPart struct {
	ops     []space.Op     // all operations of the call
	results []space.Result // the results so far
	at      []int          // indexes in ops of the operations being retried
}

// lockedPart records the results of an independent command, and reports whether some of its
// operations must be retried. Locks do not block reads, so a read that follows a locked write of
// the same key has missed that write, and is retried with it.
func (r *Router) lockedPart(c *Call) bool {
	if c.Reply.Code != space.OK {
		if c.part != nil {
			c.part.end(c)
		}
		return false
	}
	var again []int
	var locked []*space.Op
	for i := range c.Reply.Results {
		at := i
		if c.part != nil {
			at = c.part.at[i]
			c.part.results[at] = c.Reply.Results[i]
		}
		switch o := &c.Ops[i]; {
		case c.Reply.Results[i].Code == space.CodeLocked:
			again, locked = append(again, at), append(locked, o)
		case readsKeyOf(o, locked):
			again = append(again, at)
		}
	}
	if len(again) == 0 || c.attempt == space.FinalAttempt-1 {
		if c.part != nil {
			c.part.end(c)
		}
		return false
	}
	if c.part == nil {
		c.part = &callPart{ops: c.Ops, results: c.Reply.Results}
	}
	c.attempt++
	c.part.at, c.Ops = again, nil
	for _, at := range again {
		c.Ops = append(c.Ops, c.part.ops[at])
	}
	r.release(c)
	c.begun, c.maybeApplied = false, false
	return true
}

// readsKeyOf reports whether o is read-only and has the same key as one of the others.
func readsKeyOf(o *space.Op, others []*space.Op) bool {
	return (o.Code == space.OpRead || o.Code == space.OpCheck) && slices.ContainsFunc(others, func(x *space.Op) bool {
		return x.Space == o.Space && bytes.Equal(x.Key, o.Key)
	})
}

// end restores the call's full list of operations and results, and marks the call as executed.
func (t *callPart) end(c *Call) {
	c.Ops, c.part = t.ops, nil
	c.Reply.Code, c.Reply.Failed, c.Reply.Results = space.OK, -1, t.results
}
