package snapshot

import "context"

// Scope lets a port ask for more than the Go API offers: all joined reads of the batches that run with
// its context (see grid.Batch.GetMany) see one exact moment. It is used by one goroutine.
type Scope struct {
	// Several must be set before the first batch runs if there will be more. They then share a snapshot.
	Several bool
	// Snapshot is that snapshot, once a batch has taken it.
	Snapshot *Snapshot
}

type scopeKey struct{}

// WithScope returns a context that carries a scope.
func WithScope(ctx context.Context, s *Scope) context.Context {
	return context.WithValue(ctx, scopeKey{}, s)
}

// ScopeOf returns the scope of a context, or nil.
func ScopeOf(ctx context.Context) *Scope {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// Close releases the scope's snapshot, if it has one.
func (s *Scope) Close() {
	if s.Snapshot != nil {
		s.Snapshot.Release()
	}
}
