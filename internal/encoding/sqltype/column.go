package sqltype

import (
	"slices"
	"strings"
)

// Mark says that a field stands for a column of a table, and what its declared type leaves open about that column.
// The empty one is that of any other field.
type Mark string

// The marks. That of a list is about its elements.
const (
	MarkPlain            Mark = "plain"
	MarkNumeric          Mark = "numeric" // a whole numeric, which is stored as an integer or "NaN"
	MarkReal             Mark = "real"
	MarkDouble           Mark = "double"
	MarkASCII            Mark = "ascii"            // text in the locale C, where only ASCII letters have a case
	MarkCollated         Mark = "collated"         // text that SQL orders otherwise than the grid, which goes by bytes and warns
	MarkICU              Mark = "icu"              // collated text with Unicode's full case mapping
	MarkLocalized        Mark = "localized"        // collated text whose case the grid does not know, such as Turkish
	MarkNondeterministic Mark = "nondeterministic" // text that may equal other bytes
	MarkOmitted          Mark = "omitted"          // a column whose SQL type had no room in the definition
)

// marks has each mark at its code. The codes are stored, so they are never reused or reordered.
var marks = [...]Mark{"", MarkPlain, MarkNumeric, MarkReal, MarkDouble, MarkASCII, MarkCollated, MarkICU, MarkLocalized, MarkNondeterministic, MarkOmitted}

// MarkOf returns the mark of a code, and false if there is none.
func MarkOf(code byte) (Mark, bool) {
	if int(code) >= len(marks) {
		return "", false
	}
	return marks[code], true
}

// Code returns the byte that encodes the mark. MarkOf refuses that of an unknown one.
func (m Mark) Code() byte { return byte(slices.Index(marks[:], m)) }

// Known reports whether m is empty or one of the marks.
func (m Mark) Known() bool { return slices.Contains(marks[:], m) }

// IsCollated reports whether SQL may order the text otherwise than by its bytes.
func (m Mark) IsCollated() bool { return m == MarkCollated || m == MarkICU || m == MarkLocalized }

// Suffix returns what follows the type in a declaration, such as " column" or " column(real)".
func (m Mark) Suffix() string {
	switch m {
	case "":
		return ""
	case MarkPlain:
		return " column"
	}
	return " column(" + string(m) + ")"
}

// CutMark is the inverse of appending a Suffix.
func CutMark(declaration string) (rest string, m Mark) {
	for _, m := range marks[1:] {
		if rest, found := strings.CutSuffix(declaration, m.Suffix()); found {
			return rest, m
		}
	}
	return declaration, ""
}

// Column is all that a space declares of a marked field. The zero value is any other field, which has no rules.
type Column struct {
	Mark Mark
	SQL  Type
	// Stored is the name of the stored type, such as "int" or "time".
	Stored string
	// IsPart is set, and nothing else, for a path into a column of the type jsonb.
	IsPart bool
}

// NullsLast reports whether an order takes null, and a missing field, for the greatest value.
func (c Column) NullsLast() bool { return c.Mark != "" || c.IsPart }

// IsDocument reports whether the column is a jsonb.
func (c Column) IsDocument() bool { return c.Mark != "" && c.SQL.Kind() == Document }

// IsCaseless reports whether the column is a citext, of any schema.
func (c Column) IsCaseless() bool {
	return c.SQL.Kind() == Opaque && strings.HasSuffix("."+c.SQL.parameter(), ".citext")
}

// IsList reports whether the column is an array.
func (c Column) IsList() bool { return c.SQL.Kind() == List }

// IsFloat reports whether the column, or each of its elements, is a real or a double precision.
func (c Column) IsFloat() bool { return c.Mark == MarkReal || c.Mark == MarkDouble }

// Element returns the column that the elements of an array would be.
func (c Column) Element() Column {
	e := Column{Mark: c.Mark, SQL: c.SQL.Element()}
	switch e.SQL.Kind() {
	case Plain:
		e.SQL, e.Stored = "", string(e.SQL)
	case Time:
		e.Stored = "time"
	default:
	}
	if e.Stored == "number" && e.Mark == MarkPlain {
		e.Stored = "int"
	}
	return e
}

// Name returns what messages call the column's type.
func (c Column) Name() string {
	name := c.SQL.Element().Name()
	if name == "" || name == "string" {
		name = strings.NewReplacer("string", "text", "int", "integer", "bytes", "bytea", "decimal", "numeric").Replace(c.Stored)
	}
	switch c.Mark {
	case MarkNumeric, MarkReal:
		name = string(c.Mark)
	case MarkDouble:
		name = "double precision"
	case MarkNondeterministic:
		return name + " with a nondeterministic collation"
	case MarkOmitted:
		return "unknown (the definition of the space had no room for it)"
	default:
	}
	if c.IsList() {
		name += "[]"
	}
	return name
}

// Comparable reports whether the mark lets the grid tell which values are equal in SQL.
func (c Column) Comparable() bool {
	return c.Mark != MarkNondeterministic && c.Mark != MarkOmitted && !(c.IsFloat() && c.IsList())
}

// Groups is Comparable for groups and distinct values. Those go by bytes, and a number in a document has several forms.
func (c Column) Groups() bool { return c.Comparable() && c.SQL.Element().Kind() != Document }

// Hint says how to have the values compared as they are stored, after a refusal because of the mark.
func (c Column) Hint(path string) string {
	switch {
	case c.Mark == MarkOmitted:
		return "declare its type: space alter --field '" + path + ":TYPE column'"
	case c.Stored == "string" && c.SQL.Kind() == Char:
		return "to compare it by bytes, as COLLATE \"C\" does: space alter --field '" + path + ":char column'"
	case c.Stored == "string":
		return "to compare it by bytes, as COLLATE \"C\" does: space alter --field '" + path + ":string column'"
	}
	return "to compare its values as they are stored: space alter --field '" + path + ":any column'"
}

// Cast returns the cast whose keys have the order of the column's values, or NoCast if the stored values have it.
func (c Column) Cast() Cast {
	switch {
	case c.IsPart:
		return AsPart
	case c.Mark == "" || c.IsList():
		return NoCast
	case c.Mark == MarkNumeric:
		return AsNumeric
	case c.Mark == MarkReal:
		return AsReal
	case c.Mark == MarkDouble:
		return AsDouble
	case c.SQL.Kind() == Date:
		return AsDate
	case c.Stored == "time":
		return AsTimestamp
	}
	return NoCast
}

// LowerCast returns the cast that puts the column's text in lower case as SQL does, and false if there is none.
func (c Column) LowerCast() (Cast, bool) {
	switch c.Mark {
	case MarkASCII:
		return AsLower, true
	case MarkICU:
		return AsFullLower, true
	default:
		return AsSimpleLower, c.Mark != MarkLocalized
	}
}

// ListCast returns the cast that yields the elements of an array.
func (c Column) ListCast() Cast {
	switch e := c.Element(); {
	case e.Stored == "number", e.Stored == "int":
		return AsNumbers
	case e.Stored == "bool":
		return AsBools
	case e.Stored == "bytes":
		return AsByteas
	case e.Stored == "time":
		return AsTimestamps
	case e.SQL.Kind() == Char:
		return AsChars
	}
	return AsTexts
}
