package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// The room for the SQL types that are derived from a table, below level 25 and from it on. The rest of a definition
// is left to limits, defaults and constraints.
const (
	maxNarrowSQLBytes = 1536
	maxWideSQLBytes   = space.MaxWideBytes / 2
)

// longEnum replaces an enum whose labels do not fit. Its values can still be tested for equality.
const longEnum = "unordered(enum)"

// SQLField returns the declaration of a field with an SQL type, and false if a word names none.
func SQLField(path, word string) (space.Field, bool) {
	f := space.Field{Path: path, Type: predicate.String, SQL: word}
	switch sqltype.Type(word).Kind() {
	case sqltype.None, sqltype.Plain:
		return space.Field{}, false
	case sqltype.Time:
		f.Type = predicate.Time
	case sqltype.Date, sqltype.List, sqltype.Document:
		f.Type = predicate.Any
	}
	return f, true
}

// CutField splits the declaration path:type. The labels of an enum may have colons too.
func CutField(text string) (path, word string) {
	end := len(text)
	if i := strings.Index(text, ":enum("); i >= 0 {
		end = i + 1
	}
	if i := strings.LastIndexByte(text[:end], ':'); i >= 0 {
		return text[:i], text[i+1:]
	}
	return text, ""
}

// SQLAtLevel returns derived declarations without the SQL types and marks that a grid at the level does not accept.
func SQLAtLevel(fields []space.Field, level space.Level) []space.Field {
	fields = slices.Clone(fields)
	for i := 0; level < space.LevelColumns && i < len(fields); i++ {
		fields[i].Column = ""
		if level < space.LevelConstraints {
			fields[i].SQL = ""
		}
	}
	return fields
}

// FitDerived returns the declarations that are derived from a table as a new space can have them at a level: with shorter SQL
// types if they take too much room, and none at all if there are too many.
func FitDerived(fields []space.Field, level space.Level) []space.Field {
	maxFields, maxBytes := derivedLimits(level)
	if len(fields) > maxFields {
		return nil
	}
	fields = slices.Clone(fields)
	for sqlBytes(fields) > maxBytes && shorten(fields) {
	}
	return fields
}

func derivedLimits(level space.Level) (fields, sqlBytes int) {
	if level < private.Space.LevelWide() {
		return space.MaxFields, maxNarrowSQLBytes
	}
	return space.MaxWideFields, maxWideSQLBytes
}

func sqlBytes(fields []space.Field) (size int) {
	const overhead = 3 // of a position and a length
	for _, f := range fields {
		if f.SQL != "" {
			size += len(f.SQL) + overhead
		}
	}
	return size
}

// TooWide returns a warning if a table has more columns than a space can declare at a level, or "".
func TooWide(table string, fields []space.Field, level space.Level) string {
	maxFields, _ := derivedLimits(level)
	if len(fields) <= maxFields {
		return ""
	}
	return fmt.Sprintf("table %s has %d columns, and a space declares at most %d below level %d: filters, orders and extremes compare the stored values, "+
		"and can differ from SQL; select fewer columns", table, len(fields), maxFields, private.Space.LevelWide())
}

// Undeclared returns a warning if FitDerived leaves out the types of columns, or "".
func Undeclared(table string, fields []space.Field, level space.Level) string {
	var flags []string
	for i, f := range FitDerived(fields, level) {
		if sqltype.Mark(f.Column) == sqltype.MarkOmitted {
			flags = append(flags, FieldFlag(fields[i]))
		}
	}
	if flags == nil {
		return TooWide(table, fields, level)
	}
	_, maxBytes := derivedLimits(level)
	return fmt.Sprintf("the types of table %s take more than %d bytes, so a new space lacks the last %d, and from level %d on refuses to compare those columns; "+
		"declare the ones that you need with spacegrid space alter: %s", table, maxBytes, len(flags), space.LevelColumns, strings.Join(flags, " "))
}

// FitDefinition shortens the derived SQL types of a definition in place while they keep it from being valid at a level.
func FitDefinition(def *space.Definition, level space.Level) {
	for private.Space.ValidateAt(def, level) != nil && shorten(def.Fields) {
	}
}

// shorten gives up the labels of the longest enum, or else the last SQL type. It reports whether there was one. A column
// without its type is marked so that comparisons on it are refused.
func shorten(fields []space.Field) bool {
	longest, last := -1, -1
	for i, f := range fields {
		if f.SQL != "" {
			last = i
		}
		if sqltype.Type(f.SQL).Element().Kind() == sqltype.Enum && len(f.SQL) > len(longEnum+"[]") && (longest < 0 || len(f.SQL) > len(fields[longest].SQL)) {
			longest = i
		}
	}
	switch {
	case longest >= 0:
		t := sqltype.Type(fields[longest].SQL)
		fields[longest].SQL = longEnum + string(t[len(t.Element()):])
	case last >= 0:
		fields[last].SQL = ""
		if fields[last].Column != "" {
			fields[last].Column = string(sqltype.MarkOmitted)
		}
	}
	return last >= 0
}

// UndeclaredSQLTypes returns a warning if a space declares fields of its table without their SQL types or marks, or "".
func UndeclaredSQLTypes(def *space.Definition, table []space.Field) string {
	var paths, flags []string
	for _, f := range table {
		lacks := func(has space.Field) bool {
			return has.Path == f.Path && has.Column == "" && (f.Column != "" || f.SQL != "" && has.SQL == "")
		}
		if slices.ContainsFunc(def.Fields, lacks) {
			paths = append(paths, f.Path)
			flags = append(flags, FieldFlag(f))
		}
	}
	if paths == nil {
		return ""
	}
	return fmt.Sprintf("space %s compares %s as stored, so filters, orders and extremes can differ from SQL; to declare the types of the columns: "+
		"spacegrid space alter %[1]s %[3]s", def.Name, strings.Join(paths, ", "), strings.Join(flags, " "))
}

// FieldFlag returns the flag that declares a field, quoted for a shell.
func FieldFlag(f space.Field) string {
	return "--field '" + strings.ReplaceAll(f.Path+":"+f.TypeName(), "'", `'\''`) + "'"
}

// conformSQL is Conform for a space with SQL types. Their values are converted first, so that the key is compared with
// the stored form of its field. The sender converts op.Key itself, since that selects the partition.
func conformSQL(def *space.Definition, op *space.Op) error {
	key := op.Key
	defer func() { op.Key = key }()
	op.Key = private.Space.StoredKey(def, key)
	if _, err := def.ConformDecimals(op); err != nil {
		return err
	}
	return conform(def, op)
}
