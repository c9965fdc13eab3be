package router

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// errMetLock is why a call is tried again that ran into a lock.
var errMetLock = fmt.Errorf("%w: %w", rpc.ErrOverloaded, space.CodeLocked.Err())

// retryIfLocked asks for another attempt of what ran into the lock of a transaction, which
// does not last. Each attempt of a command is another proposal for the same
// request, of which one at most takes effect.
func (r *Router) retryIfLocked(c *Call) error {
	switch {
	case c.Once:
		return nil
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
	// What was sent before has its answer: it had no effect.
	c.maybeApplied = false
	return errMetLock
}

// callPart is what an independent call is made of while the operations that ran
// into locks are tried again: a command of their own, with another identity.
type callPart struct {
	ops     []space.Op     // all operations of the call
	results []space.Result // so far
	at      []int          // places of the operations in the command under way
}

// lockedPart takes over the results of an independent command, and reports whether
// some of its operations have to be tried again. A read passes a lock, so one that follows
// a locked write of its key has missed that write and is retried with it.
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

// readsKeyOf reports whether o only reads, and has the key of one of the others.
func readsKeyOf(o *space.Op, others []*space.Op) bool {
	return (o.Code == space.OpRead || o.Code == space.OpCheck) && slices.ContainsFunc(others, func(x *space.Op) bool {
		return x.Space == o.Space && bytes.Equal(x.Key, o.Key)
	})
}

// end makes the call whole again, which as a whole has been carried out.
func (t *callPart) end(c *Call) {
	c.Ops, c.part = t.ops, nil
	c.Reply.Code, c.Reply.Failed, c.Reply.Results = space.OK, -1, t.results
}
