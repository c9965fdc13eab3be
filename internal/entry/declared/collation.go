package declared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// CollatedField returns a field that a query orders by bytes although its column has another collation, or nil.
// sorted are the paths of its order, each with a minus if that descends.
func CollatedField(def *space.Definition, condition []byte, sorted []string) *space.Field {
	collated := func(f space.Field) bool { return sqltype.Mark(f.Column).IsCollated() }
	if !slices.ContainsFunc(def.Fields, collated) {
		return nil
	}
	for _, path := range append(ComparedPaths(condition), sorted...) {
		if i := slices.IndexFunc(def.Fields, func(f space.Field) bool { return f.Path == strings.TrimPrefix(path, "-") }); i >= 0 && collated(def.Fields[i]) {
			return &def.Fields[i]
		}
	}
	return nil
}

// CollationWarning is the warning for a result of CollatedField.
func CollationWarning(def *space.Definition, f space.Field) string {
	f.Column = string(sqltype.MarkPlain)
	return fmt.Sprintf(`field %s is ordered by its bytes, as with COLLATE "C", and its column has another collation, so that SQL may order it otherwise; `+
		"order by a column that holds a sort key, or accept that with: spacegrid space alter %s %s", f.Path, def.Name, FieldFlag(f))
}
