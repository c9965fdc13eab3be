package grid

import (
	"cmp"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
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

// Entry returns the entry found by the read at an index, or its error. It is Result for reads, with
// fewer allocations.
func (b *Batch) Entry(at int) (space.Entry, error) {
	e, err := b.sharedEntry(at)
	if b.copies {
		e.Key, e.Value = typed.CopyPair(e.Key, e.Value)
	}
	return e, err
}

// sharedResult is Result without the copy.
func (b *Batch) sharedResult(at int) (space.Result, error) {
	s := &b.steps[at]
	var r space.Result
	switch {
	case s.refuse != nil:
		if refused, ok := errors.AsType[*space.Error](s.refuse); ok && b.unfit {
			r.Code = refused.Code
		}
		return r, s.refuse
	case s.local > 0:
		l := &b.local[s.local-1]
		return l.result, cmp.Or(l.err, l.result.Code.Err())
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
		return r, b.g.readOnlyError(&b.ops[s.op-1])
	}
	return r, r.Code.Err()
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
