package aggregate

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

var (
	privateSpace     = friend.Of[*space.Partition]()
	privatePredicate = friend.Of[*predicate.Predicate]()
)

// markedPath is a path of a specification that leads to a field which is marked as a column of a table, or to a part of one.
type markedPath struct {
	path string
	sqltype.Column
}

// castPath is what the partitions must know of a markedPath.
type castPath struct {
	path string
	cast sqltype.Cast
}

// bindMarks is Bind for marked fields.
func (s *Spec) bindMarks(def *space.Definition) {
	s.marked, s.casts = nil, nil
	paths := slices.Clone(s.GroupBy)
	for _, c := range s.Columns {
		if c.Func != FuncCount || privateSpace.Column(def, c.Path).IsPart {
			paths = append(paths, c.Path)
		}
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		column := privateSpace.Column(def, path)
		if column != (sqltype.Column{}) {
			s.marked = append(s.marked, markedPath{path, column})
		}
		if column.Cast() != sqltype.NoCast {
			s.casts = append(s.casts, castPath{path, column.Cast()})
		}
	}
}

func (s *Spec) markedAt(path string) sqltype.Column {
	for i := range s.marked {
		if s.marked[i].path == path {
			return s.marked[i].Column
		}
	}
	return sqltype.Column{}
}

func (s *Spec) castAt(path string) sqltype.Cast {
	for i := range s.casts {
		if s.casts[i].path == path {
			return s.casts[i].cast
		}
	}
	return sqltype.NoCast
}

// shownMarked returns the marked field whose values the column or the group of a name has, or the zero value.
func (s *Spec) shownMarked(name string) sqltype.Column {
	i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Title() == name })
	switch {
	case i < 0:
		return s.markedAt(name)
	case s.Columns[i].Func == FuncMin, s.Columns[i].Func == FuncMax:
		return s.markedAt(s.Columns[i].Path)
	}
	return sqltype.Column{}
}

// placingNulls turns the order of two values of a path around if one is null and the path is marked. Null is the least of
// the stored values, and the greatest in SQL.
func (s *Spec) placingNulls(path string, a, b []byte, order int) int {
	if (msgp.KindOf(a) == msgp.Nil || msgp.KindOf(b) == msgp.Nil) && s.markedAt(path).NullsLast() {
		return -order
	}
	return order
}

// checkMarks is checkSQLTypes for marked fields.
func (s *Spec) checkMarks() error {
	for _, x := range s.marked {
		uses := func(funcs ...Func) bool {
			return slices.ContainsFunc(s.Columns, func(c Column) bool { return c.Path == x.path && slices.Contains(funcs, c.Func) })
		}
		var what string
		switch {
		case !x.Groups() && (slices.Contains(s.GroupBy, x.path) || uses(FuncDistinct)):
			what = "group"
		case !x.Comparable() && (uses(FuncMin, FuncMax, FuncTop, FuncBottom) || slices.ContainsFunc(s.OrderBy, func(o Order) bool { return o.Name == x.path })):
			what = "order"
		default:
			continue
		}
		return invalid(x.Hint(x.path), "field %s is of type %s, which the grid cannot %s as SQL does", x.path, x.Name(), what)
	}
	return nil
}

// appendCasts appends the casts of a specification, if it has any.
func (s *Spec) appendCasts(dst []byte) []byte {
	if len(s.casts) > 0 {
		dst = binary.AppendUvarint(dst, uint64(len(s.casts)))
	}
	for _, x := range s.casts {
		dst = append(appendBytes(dst, x.path), byte(x.cast))
	}
	return dst
}

func (s *Spec) readCasts(d *decoder) {
	for range d.count(MaxGroupBy+MaxColumns, 2) {
		x := castPath{string(d.bytes()), sqltype.Cast(d.byte())}
		s.casts = append(s.casts, x)
		if x.cast == sqltype.NoCast || !x.cast.Sorts() {
			d.fail()
		}
	}
	if len(s.casts) == 0 {
		d.fail()
	}
}
