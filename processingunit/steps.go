package processingunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// Step is one step of a saga: see [Steps].
type Step[T any] struct {
	// Name is stored in the entries that are at this step, so keep it stable across versions of the
	// program.
	Name string
	// Do performs the step. To abort the saga it returns a [Refusal] or [Refuse] error, and must then
	// have had no effect.
	Do func(ctx context.Context, job *Job[T]) error
	// Undo is the compensating action, run after a later step has refused. It may be nil, and cannot
	// refuse.
	Undo func(ctx context.Context, job *Job[T]) error
}

// sagaProgress is the state of a saga, stored in fields of its entry.
type sagaProgress struct {
	Step    string `grid:"_step"` // empty: the first
	Undo    bool   `grid:"_undo,omitempty"`
	Refusal string `grid:"_refusal,omitempty"` // human-readable reason for the undo
}

// Steps returns the function for a [Claim] whose jobs are sagas. Each step is a separate job with
// its own ID and attempts. When a step is done, the transaction of [Job.Done] advances the entry to
// the next step and saves the step's changes to Job.Value so far. When a step refuses, the earlier
// steps are undone in reverse order. The entry is removed once the saga has completed or been
// undone. The run that completes an undo is logged with the refusal, and counted as "undone".
//
// The entry gains the fields _step, _undo and _refusal, and loses its lease. An entry at a step
// that this program does not know is left for other versions. Steps panics unless there is at least
// one step, and each has a Do and a unique name.
func Steps[T any](steps ...Step[T]) func(ctx context.Context, job *Job[T]) error {
	s := saga[T](slices.Clone(steps))
	if len(s) == 0 {
		panic("processingunit: a saga without steps")
	}
	for i, step := range s {
		if step.Name == "" || step.Do == nil || s.index(step.Name) != i {
			panic(fmt.Sprintf("processingunit: step %d needs a Do and a name of its own", i+1))
		}
	}
	return s.work
}

type saga[T any] []Step[T]

func (s saga[T]) index(name string) int {
	return slices.IndexFunc(s, func(step Step[T]) bool { return step.Name == name || name == "" })
}

func (s saga[T]) work(ctx context.Context, j *Job[T]) error {
	var at sagaProgress
	if j.core.next != nil {
		return errors.New("processingunit: Steps is for Claim, and not for a schedule or a step")
	}
	if err := decode(j.core.claim.Entry, &at); err != nil {
		return err
	}
	i := s.index(at.Step)
	if i < 0 || at.Undo && s[i].Undo == nil {
		return unfitError{fmt.Errorf("it is at step %q", at.Step)}
	}
	j.core.id += "/" + s[i].Name
	if at.Undo {
		j.core.id += "/undo"
		s.compensate(j, i, at.Refusal)
		return s[i].Undo(ctx, j)
	}
	if i+1 < len(s) {
		j.core.next = func() ([]byte, error) { return advancedValue(j, sagaProgress{Step: s[i+1].Name}) }
	}
	err := s[i].Do(ctx, j)
	if isRefusal(err) && !j.core.settled.Load() {
		s.compensate(j, i, err.Error())
		return j.Done(ctx, nil)
	}
	return err
}

// compensate makes the job continue with the last step before i that has an Undo. If there is none,
// the job completes the undo.
func (s saga[T]) compensate(j *Job[T], i int, refusal string) {
	j.core.next = nil
	for _, step := range slices.Backward(s[:i]) {
		if step.Undo != nil {
			j.core.next = func() ([]byte, error) { return advancedValue(j, sagaProgress{step.Name, true, refusal}) }
			return
		}
	}
	j.core.undone = cmp.Or(refusal, "unknown")
}

// advancedValue returns the value of a job's entry at its next step. Fields that T does not have
// are preserved, because they belong to another version of the program.
func advancedValue[T any](j *Job[T], to sagaProgress) ([]byte, error) {
	def, t := j.space.Definition(), reflect.TypeFor[T]()
	plan := gocodec.For(t).Renamed(gocodec.StoredNames(gocodec.StoredFields(t), &def))
	stored := jobstate.Strip(j.core.claim.Entry.Value) // the next step has not failed yet
	old, err := decodeIn(j.space, j.core.claim.Entry)
	fieldsOf := func(value []byte, failed error) map[string]any {
		var v any
		if failed == nil {
			v, failed = msgp.Decode(value)
		}
		fields, ok := v.(map[string]any)
		if !ok {
			err = errors.Join(err, failed, grid.ErrWrongKind)
		}
		return fields
	}
	fields := fieldsOf(stored, nil)
	value, failed := plan.Marshal(&j.Value)
	if failed == nil {
		// Merge keeps nested fields. The comparison with before also serves a T with its own marshaler.
		value, failed = plan.Merge(stored, value)
	}
	before, after, step := fieldsOf(plan.Marshal(&old)), fieldsOf(value, failed), fieldsOf(grid.Marshal(&to))
	if err != nil {
		return nil, err
	}
	for name := range before {
		delete(fields, name)
	}
	maps.Copy(fields, after)
	maps.Copy(fields, step)
	return grid.FieldsOf(fields)
}
