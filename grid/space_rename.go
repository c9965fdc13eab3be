package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
)

// Decode converts an entry of the space to a T, as a read does. Use it instead of [Unmarshal] for the entries of
// [Grid.Watch] and other untyped calls, because only the space knows the stored name of a renamed field.
func (s *Space[T]) Decode(e Entry) (v T, err error) {
	err = s.core().decode(e, &v)
	return v, err
}

func (s *spaceCore) decode(e Entry, v any) error {
	if err := s.checkOpen(); err != nil {
		return err
	}
	return s.codec.DecodeEntry(e, v)
}

// storedOptions returns the options of a query with the stored name of its sort field.
func (s *spaceCore) storedOptions(o QueryOptions) QueryOptions {
	o.OrderBy = s.codec.StoredOrder(o.OrderBy)
	return o
}

// storedColumns adds to the parts of an aggregate one that gives its paths their stored names. asked gives the groups of the
// result the names that the caller has used.
func (s *spaceCore) storedColumns(parts []Aggregation) (_ []Aggregation, asked func(*AggregateResult, error) (*AggregateResult, error)) {
	var groups []string
	asked = func(r *AggregateResult, err error) (*AggregateResult, error) {
		if r != nil && groups != nil {
			r.Groups = groups
		}
		return r, err
	}
	if !s.codec.Renames() {
		return parts, asked
	}
	return append(slices.Clip(parts), aggregationFunc(func(q *aggregateQuery) {
		groups = slices.Clone(q.Spec.GroupBy)
		q.rename(s.codec.Layout)
	})), asked
}

// rename leaves the titles of the columns as they are, and with them their uses in an order or a condition.
func (q *aggregateQuery) rename(l *typed.Layout) {
	var titles []string
	for i := range q.Spec.Columns {
		c := &q.Spec.Columns[i]
		titles = append(titles, c.Title())
		c.Name, c.Path = c.Title(), l.StoredPath(c.Path)
	}
	ofGroup := func(stored func(string) string) func(string) string {
		return func(name string) string {
			if slices.Contains(titles, name) {
				return name
			}
			return stored(name)
		}
	}
	for i, path := range q.Spec.GroupBy {
		q.Spec.GroupBy[i] = l.StoredPath(path)
	}
	for i, o := range q.Spec.OrderBy {
		q.Spec.OrderBy[i].Name = ofGroup(l.StoredPath)(o.Name)
	}
	if q.having != nil {
		q.having = new(typed.Renamed(*q.having, ofGroup(l.StoredName)))
	}
}
