package grid

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// AggregateSpec specifies what an aggregate query computes; see package aggregate.
type AggregateSpec = aggregate.Spec

// AggregateResult is the result of an aggregate query: rows of Go values.
type AggregateResult = aggregate.Result

// Ranked is an entry in a column of Top or Bottom.
type Ranked = aggregate.Ranked

// Aggregation is one clause of an aggregate query: a column such as Sum("price"), or a modifier
// such as GroupBy("section").
type Aggregation interface {
	addTo(q *aggregateQuery)
}

type aggregateQuery struct {
	handle.AggregateQuery
	having *Condition // of Having, which is bound once the columns are known
	err    error
}

// Column is a column of an aggregate.
type Column struct{ column aggregate.Column }

func (c Column) addTo(q *aggregateQuery) { q.Spec.Columns = append(q.Spec.Columns, c.column) }

// As renames the column. The default name has the form "sum_price".
func (c Column) As(name string) Column { return Column{c.column.As(name)} }

// Count counts entries.
func Count() Column { return Column{aggregate.Count()} }

// CountOf counts the entries that have a value at the path.
func CountOf(path string) Column { return Column{aggregate.CountOf(path)} }

// Sum is the exact sum of the numbers at the path. It is an integer if all of them are, and a string such
// as "12.50" for a decimal field.
func Sum(path string) Column { return Column{aggregate.Sum(path)} }

// Min is the lowest value at the path.
func Min(path string) Column { return Column{aggregate.Min(path)} }

// Max is the highest value at the path.
func Max(path string) Column { return Column{aggregate.Max(path)} }

// Avg is the mean of the numbers at the path: a float, or a string for a decimal field.
func Avg(path string) Column { return Column{aggregate.Avg(path)} }

// Distinct counts the distinct values at the path.
func Distinct(path string) Column { return Column{aggregate.Distinct(path)} }

// Top is the n entries with the highest values at the path, highest first.
func Top(n int, path string) Column { return Column{aggregate.Top(n, path)} }

// Bottom is the n entries with the lowest values at the path, lowest first.
func Bottom(n int, path string) Column { return Column{aggregate.Bottom(n, path)} }

type aggregationFunc func(q *aggregateQuery)

func (f aggregationFunc) addTo(q *aggregateQuery) { f(q) }

// GroupBy makes one row for each combination of values at the paths.
func GroupBy(paths ...string) Aggregation {
	return aggregationFunc(func(q *aggregateQuery) { q.Spec.GroupBy = append(q.Spec.GroupBy, paths...) })
}

// Having keeps only the rows that satisfy a condition. The condition uses the syntax of [Where] and
// refers to column names: Having("sum_price > ?", 1000).
func Having(text string, args ...any) Aggregation {
	c := Where(text, args...)
	return aggregationFunc(func(q *aggregateQuery) { q.having = &c })
}

// OrderBy sorts the rows by columns or GroupBy paths, most significant first. Prefix a name with a
// minus sign for descending order.
func OrderBy(names ...string) Aggregation {
	return aggregationFunc(func(q *aggregateQuery) {
		for _, name := range names {
			o := aggregate.Order{Name: name}
			if len(name) > 1 && name[0] == '-' {
				o = aggregate.Order{Name: name[1:], Descending: true}
			}
			q.Spec.OrderBy = append(q.Spec.OrderBy, o)
		}
	})
}

// Limit returns at most n rows.
func Limit(n int) Aggregation {
	return aggregationFunc(func(q *aggregateQuery) { q.Spec.Limit = n })
}

// Nearest reads from the nearest replica, which may be stale.
func Nearest() Aggregation {
	return aggregationFunc(func(q *aggregateQuery) { q.Level = cluster.Local })
}

// WithArchive includes the archived entries of a space with a memory limit (those evicted to disk),
// as [QueryOptions].Archive does for a query. Without it, an aggregate covers only the entries in
// memory and sets MemoryOnly in its result. An unfiltered count of all entries always includes the
// archive.
func WithArchive() Aggregation {
	return aggregationFunc(func(q *aggregateQuery) { q.Archive = true })
}

// Consistent aggregates a snapshot of all partitions at one moment, as [QueryOptions].Consistent does
// for a query. It excludes Nearest.
func Consistent() Aggregation {
	return aggregationFunc(func(q *aggregateQuery) { q.Consistent = true })
}

// Aggregate computes an aggregate over the entries of a space that match a filter. It runs on the
// members that hold the data. The parts are added to spec.
//
// From [space.LevelSnapshots] on, the result includes all or nothing of every transaction. The
// exceptions are an unfiltered count, [Nearest] and [WithArchive], which read each partition at its own
// moment. Add [Consistent] for one exact moment.
//
// An aggregate may scan any number of entries and does not block writes meanwhile. It fails with
// ErrTooLarge if it exceeds the limits of package aggregate, and with ErrWrongKind if it sums a value
// that is not a number.
func (g *Grid) Aggregate(ctx context.Context, spaceName string, f Filter, spec AggregateSpec, parts ...Aggregation) (*AggregateResult, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	return g.aggregate(ctx, &def, f, spec, parts)
}

func (g *Grid) aggregate(ctx context.Context, def *space.Definition, f Filter, spec AggregateSpec, parts []Aggregation) (*AggregateResult, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	template, condition, err := filterFor(def, f)
	if err == nil {
		err = g.handle.NeedLevelFor(ctx, condition)
	}
	if err != nil {
		return nil, err
	}
	q, err := g.newAggregateQuery(def, spec, parts)
	if err != nil {
		return nil, err
	}
	if q.Consistent && q.Level == cluster.Local {
		return nil, handle.ErrConsistentLocal
	}
	if v := g.localView(def.ID, q.Level == cluster.Local); v != nil && !q.Consistent {
		filter, err := space.NewFilter(template, condition)
		if err := cmp.Or(g.mayReadAll(ctx, v.Name()), err); err != nil {
			return nil, err
		}
		return aggregateView(ctx, v, &filter, &q.Spec, view.Consistency{})
	}
	return g.handle.Aggregate(ctx, def, template, condition, &q.AggregateQuery)
}

// newAggregateQuery adds parts to a spec, and checks the result against a space.
func (g *Grid) newAggregateQuery(def *space.Definition, spec AggregateSpec, parts []Aggregation) (*aggregateQuery, error) {
	// Clip the slices so that the parts do not append into the caller's arrays.
	spec.GroupBy, spec.Columns, spec.OrderBy = slices.Clip(spec.GroupBy), slices.Clip(spec.Columns), slices.Clip(spec.OrderBy)
	q := &aggregateQuery{AggregateQuery: handle.AggregateQuery{Spec: spec}}
	for _, p := range parts {
		p.addTo(q)
	}
	if q.err != nil {
		return nil, q.err
	}
	if current, ok := g.unguarded.State().SpaceByID(def.ID); ok {
		q.Spec.Bind(current)
		if err := q.Spec.Validate(); err != nil && (private.Space.HasSQLTypes(current) || private.Space.HasColumns(current)) { // members do not learn these types
			return nil, err
		}
	}
	if err := q.bindHaving(); err != nil {
		return nil, err
	}
	return q, checkPaths(def, &q.Spec)
}

// bindHaving makes the condition on the rows exact for decimals, if it is a predicate.
func (q *aggregateQuery) bindHaving() (err error) {
	if q.having != nil {
		q.Spec.Having, err = typed.Predicate(*q.having, q.Spec.BindHaving)
	} else if p, ok := q.Spec.Having.(*predicate.Predicate); ok {
		q.Spec.Having, err = q.Spec.BindHaving(p)
	}
	return err
}

// checkPaths rejects paths to undeclared fields, if the space declares its fields.
func checkPaths(def *space.Definition, spec *AggregateSpec) error {
	if len(def.Fields) == 0 {
		return nil
	}
	paths := slices.Clone(spec.GroupBy)
	for i := range spec.Columns {
		if path := spec.Columns[i].Path; path != "" {
			paths = append(paths, path)
		}
	}
	for _, path := range paths {
		p, err := predicate.IsNull(path)
		if err != nil {
			return fmt.Errorf("%w: %w", space.ErrInvalid, err)
		}
		if err := def.CheckFilter(nil, p.Append(nil)); err != nil {
			return err
		}
	}
	return nil
}

// Count returns the number of entries in a space that match a filter. Without a filter it scans
// nothing. Archived entries are included, so a filtered count of a space with a memory limit reads
// all its entries from the stores.
func (g *Grid) Count(ctx context.Context, spaceName string, f Filter) (int64, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return 0, err
	}
	return g.count(ctx, &def, f)
}

// CountAll returns the number of entries in the space with the given id, without scanning them.
func (g *Grid) CountAll(ctx context.Context, id space.ID) (int64, error) {
	if g.Partitions() == 0 {
		return 0, errUnformed
	}
	return g.count(ctx, &space.Definition{ID: id}, nil)
}

func (g *Grid) count(ctx context.Context, def *space.Definition, f Filter) (int64, error) {
	parts := []Aggregation{Count()}
	if g.handle.MemoryLimited(def.ID) {
		parts = append(parts, WithArchive())
	}
	r, err := g.aggregate(ctx, def, f, AggregateSpec{}, parts)
	if err != nil {
		return 0, err
	}
	return r.Rows[0].Values[0].(int64), nil
}

// Count returns the number of entries that match a filter. A nil filter counts all entries without
// scanning them. See [Grid.Count].
func (s *Space[T]) Count(ctx context.Context, f Filter) (int64, error) {
	return s.core().count(ctx, f)
}

func (s *spaceCore) count(ctx context.Context, f Filter) (int64, error) {
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	return s.g.count(ctx, &s.typed, s.bound(f))
}

// Aggregate computes an aggregate over the entries that match a filter, on the members that hold
// the data:
//
//	rows, err := seats.Aggregate(ctx, grid.Where("price < ?", 20),
//		grid.GroupBy("section"), grid.Count(), grid.Sum("price"))
//
// Paths use the names in the tags. See [Grid.Aggregate].
func (s *Space[T]) Aggregate(ctx context.Context, f Filter, parts ...Aggregation) (*AggregateResult, error) {
	return s.core().aggregate(ctx, f, parts)
}

func (s *spaceCore) aggregate(ctx context.Context, f Filter, parts []Aggregation) (*AggregateResult, error) {
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	parts, asked := s.storedColumns(parts)
	return asked(s.g.aggregate(ctx, &s.typed, s.bound(f), AggregateSpec{}, s.checkedColumns(parts)))
}

// checkedColumns adds to the parts of an aggregate a check that refuses to rank or add a field whose
// stored form would give a wrong answer.
func (s *spaceCore) checkedColumns(parts []Aggregation) []Aggregation {
	if !s.codec.Converts {
		return parts
	}
	return append(slices.Clip(parts), aggregationFunc(func(q *aggregateQuery) {
		for _, c := range q.Spec.Columns {
			op := "<"
			switch c.Func {
			case aggregate.FuncSum, aggregate.FuncAvg:
				op = "+"
			case aggregate.FuncCount, aggregate.FuncDistinct:
				continue
			}
			if steps, err := predicate.SplitPath(c.Path); err == nil && q.err == nil && !declared.DecimalAt(s.current(), steps) && typed.SQLType(s.current(), steps) == "" {
				_, q.err = s.codec.Plan.Compared(steps, op, gocodec.Argument{})
			}
		}
	}))
}
