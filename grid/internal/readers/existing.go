package readers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// keptDefinition returns notes on what an existing space will still lack of the definition that a reader would give a new
// one: see control.Adopted. uuids names the fields that the table fills with UUIDs.
func keptDefinition(have, want *space.Definition, uuids []string, level space.Level) (notes []string) {
	have = control.Adopted(have, want, level)
	var indexes, fields, inexact []string
	for _, x := range want.Indexes {
		serves := func(y space.Index) bool { return slices.Equal(x.Fields, y.Fields) && (y.Ordered || !x.Ordered) }
		if flag := "--index"; !slices.ContainsFunc(have.Indexes, serves) {
			if x.Ordered {
				flag = "--ordered"
			}
			indexes = append(indexes, flag+" "+shellWord(strings.Join(x.Fields, ",")))
		}
	}
	for _, f := range want.Fields {
		if declares(have, f.Path) {
			continue
		}
		// All are listed, since filters can name only declared fields once there are some.
		fields = append(fields, "--field "+shellWord(f.Path+":"+f.TypeName()))
		if f.Type == predicate.Time || f.Type == predicate.Decimal {
			inexact = append(inexact, f.Path)
		}
	}
	alter := "spacegrid space alter " + have.Name + " "
	if len(indexes) > 0 {
		notes = append(notes, fmt.Sprintf("space %s exists, and lacks indexes of its table; to add them: %s", have.Name, alter+strings.Join(indexes, " ")))
	}
	if len(inexact) > 0 {
		notes = append(notes, fmt.Sprintf("space %s exists, and declares no type for %s, so text that is written or compared there stays text, "+
			"and filters can miss entries; to declare the columns: %s", have.Name, strings.Join(inexact, ", "), alter+strings.Join(fields, " ")))
	}
	if warning := declared.UndeclaredSQLTypes(have, want.Fields); warning != "" {
		notes = append(notes, warning)
	}
	undeclared := slices.DeleteFunc(slices.Clone(uuids), func(name string) bool { return declares(have, name) })
	if len(undeclared) > 0 {
		notes = append(notes, fmt.Sprintf("space %s gets the UUIDs of %s as strings; a Go field for them that lacks the tag option text "+
			"is written as bytes, and filters miss those entries", have.Name, strings.Join(undeclared, ", ")))
	}
	if missing := fieldsWithoutColumn(have, want); len(missing) > 0 {
		notes = append(notes, fmt.Sprintf("space %s declares %s, for which the reader has no column, so Go reads zero there in every "+
			"loaded entry; give the field the name of its column", have.Name, strings.Join(missing, ", ")))
	}
	return notes
}

// fieldsWithoutColumn returns the declared fields of an existing space that no column of the table fills.
func fieldsWithoutColumn(have, want *space.Definition) (missing []string) {
	if len(want.Fields) == 0 { // the table has more columns than a space can declare
		return nil
	}
	for _, f := range have.Fields {
		if column, _, _ := strings.Cut(f.Path, "."); !declares(want, f.Path) && !declares(want, column) {
			missing = append(missing, f.Path)
		}
	}
	return missing
}

func declares(def *space.Definition, path string) bool {
	return slices.ContainsFunc(def.Fields, func(f space.Field) bool { return f.Path == path })
}

// shellWord quotes a word for a POSIX shell.
func shellWord(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
