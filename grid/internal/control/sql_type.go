package control

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// fieldsNeedLevel says why a grid at a level cannot declare the fields.
func fieldsNeedLevel(fields []space.Field, level space.Level) string {
	def, what := space.Definition{Fields: fields}, "a decimal field"
	if def.HasColumns() {
		what = "the mark of a column"
	} else if def.HasSQLTypes() {
		what = "an SQL type"
	}
	return fmt.Sprintf("%s needs level %d, and the grid is at %d", what, def.Level(), level)
}
