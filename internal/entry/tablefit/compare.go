package tablefit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Compare returns every way in which a struct does not fit the table of a name, each with what to change. writes says that
// the struct is also written to the table.
func Compare(s *Struct, name string, t *Table, writes bool) (problems []string) {
	if t.Problem != "" {
		return []string{t.Problem}
	}
	var key, used []string
	for i := range s.Fields {
		f := &s.Fields[i]
		c := cmp.Or(t.Column(f.Name), t.Column(f.Was))
		column := f.Name
		if c != nil {
			column = c.Name
		}
		if used = append(used, column); f.Key {
			key = append(key, column)
		}
		if problem := f.problem(c, name, t, writes); problem != "" {
			problems = append(problems, fmt.Sprintf("%s.%s: %s", s.Name, f.GoName, problem))
		}
	}
	if !slices.Equal(key, t.Key) {
		problems = append(problems, fmt.Sprintf("%s has the key (%s), and table %s has (%s); give those fields the tag option key, in that order, and no others",
			s.Name, strings.Join(key, ", "), name, strings.Join(t.Key, ", ")))
	}
	for i := range t.Columns {
		if c := &t.Columns[i]; writes && c.Required && !slices.Contains(used, c.Name) {
			problems = append(problems, fmt.Sprintf("%s has no field for column %s of table %s, which is NOT NULL and has no default; %s", s.Name, c.Name, name, c.adviceToAdd()))
		}
	}
	return problems
}

// problem says why a field does not fit its column, which may be nil, or returns "".
func (f *Field) problem(c *Column, name string, t *Table, writes bool) string {
	switch {
	case f.Optional && (c == nil || c.Kind == ""):
		return ""
	case c == nil:
		var names []string
		for _, other := range t.Columns {
			names = append(names, other.Name)
		}
		return fmt.Sprintf("table %s has no column %s, only %s; name one of those in the tag, add the column, or add the tag option was=OLD or optional",
			name, f.Name, strings.Join(names, ", "))
	case c.Kind == "":
		return fmt.Sprintf("column %s of table %s cannot be read, because its type %s has no mapping or the role may not select it; remove the field, or grant that", c.Name, name, c.Type)
	case c.Array && !f.Elements.holds(c), !c.Array && !f.Holds.holds(c):
		goType, option := c.GoType()
		if option != "" {
			goType += " with the tag option " + option
		}
		return fmt.Sprintf("%s does not fit column %s of table %s, which is %s; use %s", f.GoType, c.Name, name, c.Type, goType)
	case f.Routing && !slices.Contains(t.Key, c.Name):
		return fmt.Sprintf("column %s is not in the key of table %s (%s), so it cannot route the table; move the tag option routing to a key field, or remove it",
			c.Name, name, strings.Join(t.Key, ", "))
	case f.Auto && writes && c.Kind == Int && !c.Sequence:
		return fmt.Sprintf("column %s of table %s has no sequence to draw ids from; remove the tag option auto, or make it an identity column", c.Name, name)
	}
	return ""
}

func (c *Column) adviceToAdd() string {
	if c.Kind == "" {
		return "it cannot be mapped, so give it a default"
	}
	goType, option := c.GoType()
	return fmt.Sprintf("add a field of type %s with the tag `grid:%q`, or give the column a default", goType, strings.TrimSuffix(c.Name+","+option, ","))
}

// GoType returns the usual Go type for the values of a column that can be read, and the tag option that it needs, if any.
func (c *Column) GoType() (goType, option string) {
	switch goType = "string"; c.Kind {
	case Bool:
		goType = "bool"
	case Int, Float:
		goType = fmt.Sprint(c.Kind, c.Bits)
	case Decimal:
		goType, option = "decimal.Decimal", "decimal"
	case Date:
		goType, option = "time.Time", "date"
	case Time:
		goType = "time.Time"
	case Bytes:
		goType = "[]byte"
	case Document:
		goType = "any"
	case Text, UUID, TimeOfDay:
	}
	switch {
	case c.Array && option != "": // the elements are strings, and the options are for whole fields
		return "[]string", ""
	case c.Array:
		return "[]" + goType, ""
	}
	return goType, option
}
