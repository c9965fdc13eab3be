package declared

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/sqlrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// RenamedConstraint returns a constraint with other names for the fields of its own space and for those of its parent.
// A condition that does not parse stays as it is, for the validation to report.
func RenamedConstraint(c *space.Constraint, own, parent func(name string) string) space.Constraint {
	renamed := *c
	renamed.Fields, renamed.ParentFields = RenamedNames(c.Fields, own), RenamedNames(c.ParentFields, parent)
	_, filter, _ := sqlrule.CutUniqueKey(c.Condition, len(c.Fields)) // a key names its fields by position
	if before, err := predicate.Parse(filter); err == nil && filter != "" {
		if after, err := private.Predicate.Rename(before, own); err == nil && after != before {
			renamed.Condition = strings.TrimSuffix(c.Condition, filter) + after.String()
		}
	}
	return renamed
}

// RenamedNames returns the result of rename for each of the names.
func RenamedNames(names []string, rename func(name string) string) []string {
	renamed := slices.Clone(names)
	for i := range renamed {
		renamed[i] = rename(renamed[i])
	}
	return renamed
}
