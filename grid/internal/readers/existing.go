package readers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
)

// keptDefinition returns notes on what an existing space lacks of the definition that a reader would give a new one. The reader
// does not add it, because declared types can refuse writes of the program that has created the space.
func keptDefinition(have, want *space.Definition) (notes []string) {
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
		if slices.ContainsFunc(have.Fields, func(g space.Field) bool { return g.Path == f.Path }) {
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
	return notes
}

// shellWord quotes a word for a POSIX shell.
func shellWord(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
