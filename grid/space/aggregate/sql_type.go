package aggregate

import (
	"encoding/binary"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// sqlPath is a path of a specification that leads to a field with an SQL type.
type sqlPath struct {
	path string
	of   sqltype.Type
}

// bindSQLTypes is Bind for SQL types.
func (s *Spec) bindSQLTypes(def *space.Definition) {
	s.sqlTypes = nil
	for _, f := range def.Fields {
		reads := func(c Column) bool { return c.Path == f.Path && c.Func != FuncCount }
		if f.SQL != "" && (slices.Contains(s.GroupBy, f.Path) || slices.ContainsFunc(s.Columns, reads)) {
			s.sqlTypes = append(s.sqlTypes, sqlPath{f.Path, sqltype.Type(f.SQL)})
		}
	}
}

// sqlTypeAt returns the SQL type of the field at a path, or none.
func (s *Spec) sqlTypeAt(path string) sqltype.Type {
	for i := range s.sqlTypes {
		if s.sqlTypes[i].path == path {
			return s.sqlTypes[i].of
		}
	}
	return ""
}

// shownSQLType returns the SQL type of the values in the column or the group of a name, or none.
func (s *Spec) shownSQLType(name string) sqltype.Type {
	i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Title() == name })
	switch {
	case i < 0:
		return s.sqlTypeAt(name)
	case s.Columns[i].Func == FuncMin, s.Columns[i].Func == FuncMax:
		return s.sqlTypeAt(s.Columns[i].Path)
	}
	return ""
}

// checkSQLTypes refuses a bound specification whose answer could differ from that of SQL.
func (s *Spec) checkSQLTypes() error {
	refuse := func(path, what string) error {
		return invalid("declare the field as string or any to use its values as they are stored",
			"field %s is of type %s, which the grid cannot %s as SQL does", path, s.sqlTypeAt(path).Name(), what)
	}
	for _, path := range s.GroupBy {
		switch t := s.sqlTypeAt(path); {
		case !t.Comparable():
			return refuse(path, "group")
		case !t.Ordered() && slices.ContainsFunc(s.OrderBy, func(o Order) bool { return o.Name == path }):
			return refuse(path, "order")
		}
	}
	for _, c := range s.Columns {
		switch t := s.sqlTypeAt(c.Path); {
		case t == "", c.Func == FuncCount:
		case c.Func == FuncSum || c.Func == FuncAvg:
			return refuse(c.Path, "add")
		case !t.Comparable():
			return refuse(c.Path, "compare")
		case !t.Ordered() && c.Func != FuncDistinct:
			return refuse(c.Path, "order")
		}
	}
	return nil
}

// enums returns the paths whose order the partitions must know.
func (s *Spec) enums() []sqlPath {
	return slices.DeleteFunc(slices.Clone(s.sqlTypes), func(x sqlPath) bool { return x.of.Kind() != sqltype.Enum })
}

// appendTypes appends the optional last parts of a specification: its decimals, its enums and its casts.
func (s *Spec) appendTypes(dst []byte) []byte {
	enums := s.enums()
	if len(enums)+len(s.casts) == 0 {
		return s.appendDecimals(dst)
	}
	if len(s.decimals) == 0 {
		dst = append(dst, 0)
	}
	dst = binary.AppendUvarint(s.appendDecimals(dst), uint64(len(enums)))
	for _, x := range enums {
		dst = appendBytes(appendBytes(dst, x.path), string(x.of))
	}
	return s.appendCasts(dst)
}

func (s *Spec) readTypes(d *decoder) {
	if len(d.b) > 1 && d.b[0] == 0 { // no decimals
		d.byte()
	} else if s.readDecimals(d); len(d.b) == 0 {
		return
	}
	for range d.count(MaxGroupBy+MaxColumns, 2) {
		x := sqlPath{string(d.bytes()), sqltype.Type(d.bytes())}
		s.sqlTypes = append(s.sqlTypes, x)
		if x.of.Kind() != sqltype.Enum || x.of.Check() != nil {
			d.fail()
		}
	}
	if len(s.sqlTypes) == 0 || len(d.b) > 0 {
		s.readCasts(d)
	}
}
