package control

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// fieldsNeedLevel says why a grid at a level cannot declare the fields.
func fieldsNeedLevel(fields []space.Field, level space.Level) string {
	def, what := space.Definition{Fields: fields}, "a decimal field"
	if private.Space.HasColumns(&def) {
		what = "the mark of a column"
	} else if private.Space.HasSQLTypes(&def) {
		what = "an SQL type"
	}
	return fmt.Sprintf("%s needs level %d, and the grid is at %d", what, def.Level(), level)
}
