package replica

import "context"

// Pause runs fn as Inspect does, and then keeps the state machine unchanged until resume is called.
// Commands are still replicated meanwhile, but they are neither applied nor acknowledged, and Inspect
// blocks. Call resume exactly once, and soon. If Pause returns ErrGroupClosed or ctx's error, fn has
// not run and nothing is paused.
func (g *Group) Pause(ctx context.Context, fn func()) (resume func(), err error) {
	m := g.machine
	select {
	case m.stateSem <- struct{}{}:
	case <-m.stop:
		return nil, ErrGroupClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// The gate is not held during the pause, because waiting for it cannot be canceled.
	m.gate.Lock()
	defer m.gate.Unlock()
	m.gate.paused.Store(true)
	fn()
	return func() {
		m.gate.paused.Store(false)
		<-m.stateSem
	}, nil
}
