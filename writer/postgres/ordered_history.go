package postgres

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// everyWrite returns the steps of a transaction with its intermediate writes, in the tables where constraints or triggers can
// tell them from the net effect. It returns nil if there are none.
func everyWrite(net []step) (all []step) {
	if !slices.ContainsFunc(net, func(s step) bool { return s.history != "" }) {
		return nil
	}
	for i := range net {
		s := &net[i]
		switch {
		case s.history == "":
			all = append(all, *s)
		case s.kind == stepDelete && s.change.Op != space.Removed: // the history comes again with the insert
		default:
			writes := s.writes()
			if writes == nil {
				return nil
			}
			all = append(all, writes...)
		}
	}
	slices.SortStableFunc(all, func(a, b step) int { return cmp.Compare(a.position, b.position) })
	return all
}

// needsHistory reports whether the intermediate writes of a step's row are to be repeated.
func (s *step) needsHistory() bool {
	return s.kind != stepRefused && s.kind != stepCreated && !s.layout.traits.independent() &&
		!s.layout.ignores(&space.Change{Op: space.Removed, Cause: space.Deleted}) && !s.layout.ignores(&space.Change{Op: space.Removed, Cause: space.Taken})
}

// writes returns a step for each write in the history of a net step, or nil if that is malformed.
func (s *step) writes() (steps []step) {
	writes := s.history.Writes()
	present, previous := s.change.Op != space.Written, s.change.Before
	for i, w := range writes {
		change := *s.change
		next := step{item: item{s.partition, &change}, layout: s.layout, position: uint64(w.Number), intermediate: i < len(writes)-1}
		var err error
		switch {
		case w.Kind == order.Removal:
			next.kind, change.Value = stepDelete, nil
		case w.Kind == order.FromPrevious && previous == nil:
			return nil
		case w.Kind == order.FromPrevious && next.intermediate:
			change.Value, err = withFields(previous, w.Fields)
		case next.intermediate:
			change.Value, err = withFields(s.change.Value, w.Fields)
		}
		switch {
		case err != nil:
			return nil
		case w.Kind == order.Removal:
		case !present:
			next.kind, next.ifAbsent = stepCreate, s.ifAbsent && i == 0
		case previous == nil:
			next.kind = stepUpsert
		default:
			next.kind, next.before = stepUpdate, previous
		}
		if present, previous = w.Kind != order.Removal, change.Value; present {
			change.Kind = space.KindFields
		}
		steps = append(steps, next)
	}
	if present != (s.change.Op != space.Removed) {
		return nil
	}
	return steps
}

func withFields(value []byte, fields []order.Field) (_ []byte, err error) {
	if len(value) == 0 {
		value = msgp.AppendMapHeader(nil, 0)
	}
	for _, f := range fields {
		if len(f.Value) == 0 {
			value, err = msgp.UnsetField(nil, value, string(f.Name))
		} else {
			value, err = msgp.SetField(nil, value, string(f.Name), f.Value)
		}
		if err != nil {
			return nil, err
		}
	}
	return value, nil
}
