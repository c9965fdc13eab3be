package access

import "context"

// activity is an operation that continues as long as its permission check passes. Every pipeline of
// writes is one, so the next pipeline on the connection reuses the activity and its context.
type activity struct {
	parent, ctx context.Context
	cancel      context.CancelCauseFunc
	stop        func()
	check       func() error
	at          int // among the activities of the gate
}

// While returns a context that ends, with the error as its cause, when check fails. That is
// called at once and with every change of rights until stop returns, and must not block. Call
// stop once, and use the context no further: it is released when ctx ends.
func (w *Who) While(ctx context.Context, check func() error) (_ context.Context, stop func()) {
	a, g := w.spare.Swap(nil), w.gate
	if a == nil || a.parent != ctx || a.ctx.Err() != nil {
		a.discard()
		a = w.newActivity(ctx)
	}
	g.mu.Lock()
	a.check, a.at = check, len(g.mu.activities)
	g.mu.activities = append(g.mu.activities, a)
	g.mu.Unlock()
	a.review()
	return a.ctx, a.stop
}

func (w *Who) newActivity(parent context.Context) *activity {
	a, g := &activity{parent: parent}, w.gate
	a.ctx, a.cancel = context.WithCancelCause(parent)
	a.stop = func() {
		g.mu.Lock()
		all, last := g.mu.activities, len(g.mu.activities)-1
		all[last].at = a.at
		all[a.at] = all[last]
		all[last], a.check, g.mu.activities = nil, nil, all[:last]
		g.mu.Unlock()
		w.spare.Swap(a).discard()
	}
	return a
}

func (a *activity) review() {
	if err := a.check(); err != nil {
		a.cancel(err)
	}
}

func (a *activity) discard() {
	if a != nil {
		a.cancel(nil)
	}
}
