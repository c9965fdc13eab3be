// Package lazycontext provides a cancelable context that registers with its parent only when somebody waits for it.
//
// context.WithCancelCause locks the parent and adds the child to a map, and its cancel function undoes that. A function that
// returns within microseconds seldom looks at Done, and then needs neither.
package lazycontext

import (
	"context"
	"sync/atomic"
)

// Context behaves like the result of context.WithCancelCause. It is safe for concurrent use.
type Context struct {
	context.Context //nolint:containedctx // the parent

	// child is nil until it is needed, or canceledUnused.
	child atomic.Pointer[child]
}

type child struct {
	context.Context //nolint:containedctx // it is one

	cancel context.CancelCauseFunc
}

// canceledUnused marks a context that was canceled without a cause before it had a child.
var canceledUnused = new(child)

// New returns a context that ends with its parent, or at Cancel. The caller must call Cancel.
func New(parent context.Context) *Context { return &Context{Context: parent} }

// Cancel ends the context. A nil cause stands for context.Canceled. Only the first call has an effect.
func (c *Context) Cancel(cause error) {
	if cause != nil || c.Context.Err() != nil || !c.child.CompareAndSwap(nil, canceledUnused) {
		c.derive().cancel(cause)
	}
}

// Done implements context.Context.
func (c *Context) Done() <-chan struct{} { return c.derive().Done() }

// Err implements context.Context.
func (c *Context) Err() error {
	if c.child.Load() == nil {
		return c.Context.Err()
	}
	return c.derive().Err()
}

// Value implements context.Context. Package context finds the cause through it, after it has called Done or Err.
func (c *Context) Value(key any) any {
	if x := c.child.Load(); x != nil && x != canceledUnused {
		return x.Value(key)
	}
	return c.Context.Value(key)
}

// derive returns the child, and creates it at the first call.
func (c *Context) derive() *child {
	for {
		current := c.child.Load()
		if current != nil && current != canceledUnused {
			return current
		}

		parent := c.Context
		if current == canceledUnused { // the parent may have ended since, which must not become the cause
			parent = context.WithoutCancel(parent)
		}
		ctx, cancel := context.WithCancelCause(parent)
		if current == canceledUnused {
			cancel(nil)
		}
		if next := (&child{ctx, cancel}); c.child.CompareAndSwap(current, next) {
			return next
		}
		cancel(nil) // another goroutine has created one, or has canceled meanwhile
	}
}
