package hosting

import "context"

// Run is the context of one run of a handler. It marks everything derived from it, so that the
// grid can tell a write that bypasses the handler's transaction.
type Run struct {
	context.Context //nolint:containedctx // it is one

	Task *Task
	// RefuseWrites makes such a write fail. Otherwise it is carried out with a warning.
	RefuseWrites bool
	// Scatter means that the run is a part of a scatter, whose searches are meant for one partition.
	Scatter bool
	Last    LastEntry
}

type runKey struct{}

// Value implements context.Context.
func (r *Run) Value(key any) any {
	switch key {
	case runKey{}:
		return r
	case lastEntryKey{}:
		return &r.Last
	}
	return r.Context.Value(key)
}

// RunOf returns the run that a context is derived from, or nil.
func RunOf(ctx context.Context) *Run {
	r, _ := ctx.Value(runKey{}).(*Run)
	return r
}
