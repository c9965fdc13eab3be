package hosting

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// partialFor is how long a task reports a partial query.
const partialFor = 10 * time.Minute

type taskKey struct{}

// WithTask returns the context for a run of a service, a route or a job. A handler has a Run instead.
func WithTask(ctx context.Context, t *Task) context.Context {
	if t != nil && t.kind == Claim {
		ctx = admission.WithPatience(ctx)
	}
	return context.WithValue(ctx, taskKey{}, t)
}

// TaskOf returns the task whose run a context is derived from, or nil.
func TaskOf(ctx context.Context) *Task {
	t, _ := ctx.Value(taskKey{}).(*Task)
	return t
}

// CountMethodWait records how long a run has waited for a call of a method. t may be nil.
func (t *Task) CountMethodWait(d time.Duration) {
	if t != nil {
		t.methodWait.Add(int64(d))
	}
}

// NotePartial records that a transaction of the task has searched a space whose rows are loaded on a miss. The
// first time for each space is logged.
func (t *Task) NotePartial(space string) {
	if _, before := t.partial.Swap(space, time.Now()); !before {
		t.log.Warn("a query in a transaction leaves out the rows that are not in memory", "space", space,
			"hint", declared.OnMiss+"; if that is meant, call tx.AllowMemoryOnlyQuery first")
	}
}

// recentPartial returns the sorted spaces that NotePartial was given within partialFor.
func (t *Task) recentPartial() (spaces []string) {
	for space, at := range t.partial.Range {
		if time.Since(at.(time.Time)) < partialFor {
			spaces = append(spaces, space.(string))
		}
	}
	slices.Sort(spaces)
	return spaces
}
