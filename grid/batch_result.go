package grid

import (
	"cmp"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// Result returns the outcome of the operation at an index. The caller owns the returned entries.
//
// In an atomic batch, one failed operation fails all of them: it reports its own error, and the
// others report [space.ErrAborted].
func (b *Batch) Result(at int) (space.Result, error) {
	r, err := b.sharedResult(at)
	if b.copies {
		r.Entries = slices.Clone(r.Entries)
		for i := range r.Entries {
			e := &r.Entries[i]
			e.Key, e.Value = typed.CopyPair(e.Key, e.Value)
		}
	}
	return r, err
}

// Outcome reports whether an atomic batch has taken effect, after [Grid.Run] or [Grid.RunJoint]. Use it instead of
// inferring that from the results: a read can report an error although its batch took effect, and the reverse.
//
//   - -1 and nil: it has taken effect. Operations of a joint batch may have failed by themselves.
//   - The index of an operation and its error: that operation has aborted the batch, which had no effect.
//   - -1 and an error: the batch has failed as a whole, without effect unless the error is [ErrIndeterminate].
func (b *Batch) Outcome() (failed int, err error) {
	switch {
	case !b.atomic:
		return -1, errors.New("grid: only an atomic batch has one outcome (see NewAtomicBatch)")
	case errors.Is(b.withheld, space.ErrAborted):
		return b.unfit - 1, b.steps[b.unfit-1].refuse
	case b.withheld != nil:
		return -1, b.withheld
	case !b.staged:
		return -1, errors.New("grid: the batch has no outcome yet (call Run first)")
	case len(b.local) == 1 && len(b.steps) == 1:
		if _, err := b.stepResult(&b.steps[0]); err != nil {
			return 0, err
		}
	}
	if len(b.ops) == 0 {
		return -1, nil
	}
	c := b.links[0].call
	if c.Err != nil || c.Reply.Code != space.CodeAborted {
		return -1, cmp.Or(c.Err, c.Reply.Code.Err())
	}
	failed = slices.IndexFunc(b.steps, func(s batchStep) bool { return s.op > 0 && b.links[s.op-1].at == c.Reply.Failed })
	if failed < 0 {
		return -1, space.ErrAborted
	}
	_, err = b.stepResult(&b.steps[failed])
	return failed, err
}

// Entry returns the entry found by the read at an index, or its error. It is Result for reads, with
// fewer allocations.
func (b *Batch) Entry(at int) (space.Entry, error) {
	if s := &b.steps[at]; !b.copies && s.refuse == nil && s.op == 0 && s.local == 0 && b.syncErr.read == nil {
		if l := &b.lookups[s.lookup]; l.Err == nil && l.Found.Code == space.OK {
			return l.Found.Entry, nil // a port's GET, which should copy the entry only once
		}
	}
	e, err := b.sharedEntry(at)
	if b.copies {
		e.Key, e.Value = typed.CopyPair(e.Key, e.Value)
	}
	return e, err
}

// sharedResult is Result without the copy.
func (b *Batch) sharedResult(at int) (space.Result, error) {
	s := &b.steps[at]
	r, err := b.stepResult(s)
	switch {
	case s.query == nil || s.refuse != nil:
		return r, err
	case s.op == 0 && s.local == 0:
		return structureResult(s.query, b.lookups[s.lookup].Found.Answer, r, err)
	}
	return structureResult(s.query, nil, r, err)
}

func (b *Batch) stepResult(s *batchStep) (space.Result, error) {
	var r space.Result
	switch {
	case s.refuse != nil:
		if refused, ok := errors.AsType[*space.Error](s.refuse); ok && b.unfit > 0 {
			r.Code = refused.Code
		}
		return r, s.refuse
	case s.local > 0:
		l := &b.local[s.local-1]
		return l.result, declared.Explain(&l.op, cmp.Or(l.err, l.result.Code.Err()))
	case s.op == 0:
		l := &b.lookups[s.lookup]
		if err := cmp.Or(l.Err, b.syncErr.read); err != nil {
			return r, err
		}
		if r.Code = l.Found.Code; r.Code == space.OK {
			r.Version, r.Entries = l.Found.Entry.Version, []space.Entry{l.Found.Entry}
		}
		return r, r.Code.Err()
	}
	switch x := &b.links[s.op-1]; {
	case x.call == nil && b.syncErr.write != nil:
		return r, b.syncErr.write
	case x.call == nil:
		r = b.results[s.op-1]
	case x.call.Err != nil:
		return r, x.call.Err
	case x.at < len(x.call.Reply.Results):
		r = x.call.Reply.Results[x.at]
	default:
		r.Code = x.call.Reply.Code
	}
	if r.Code == space.CodeReadOnly {
		return r, b.g.handle.ReadOnlyError(&b.ops[s.op-1])
	}
	if r.Code != space.OK {
		err := r.Err()
		if r.Code == space.CodeInvalid {
			r.Entries = nil // they are only the explanation
		}
		return r, declared.Explain(&b.ops[s.op-1], err)
	}
	return r, nil
}

// sharedEntry is Entry without the copy.
func (b *Batch) sharedEntry(at int) (space.Entry, error) {
	if s := &b.steps[at]; s.refuse == nil && s.op == 0 && s.local == 0 {
		l := &b.lookups[s.lookup]
		if err := cmp.Or(l.Err, b.syncErr.read); err != nil {
			return space.Entry{}, err
		}
		return l.Found.Entry, l.Found.Code.Err()
	}
	r, err := b.sharedResult(at)
	if err != nil {
		return space.Entry{}, err
	}
	return r.Entries[0], nil
}
