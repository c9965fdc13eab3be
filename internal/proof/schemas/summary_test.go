//go:build proof

package schemas

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
)

// maxReasons is how many reasons a summary lists.
const maxReasons = 15

// objectName matches the names in a reason, which differ between constraints of one cause.
var objectName = regexp.MustCompile(`\b(table|column|space|trigger|policy) [\w."]+`)

// summary returns the share of a reader's constraints that the grid checks, and the commonest reasons for the others.
func summary(r *grid.ReaderStatus) string {
	var all, declared share
	left := map[string][]string{} // the names of constraints, by kind and reason
	for i := range r.Tables {
		for _, c := range r.Tables[i].Constraints {
			all.add(c.Checked)
			if slices.Contains([]string{"unique", "foreign-key", "check", "exclusion"}, c.Kind) {
				declared.add(c.Checked)
			}
			if c.Checked {
				continue
			}
			reason := c.Kind + ": " + objectName.ReplaceAllString(c.Reason, "$1 …")
			left[reason] = append(left[reason], c.Name)
		}
	}
	lines := []string{fmt.Sprintf("the grid checks %v constraints; without keys and those of single columns, %v", &all, &declared)}
	reasons := slices.SortedFunc(maps.Keys(left), func(a, b string) int { return cmp.Or(len(left[b])-len(left[a]), strings.Compare(a, b)) })
	for _, reason := range reasons[:min(len(reasons), maxReasons)] {
		lines = append(lines, fmt.Sprintf("%4d  %s (such as %s)", len(left[reason]), reason, left[reason][0]))
	}
	return strings.Join(lines, "\n")
}

// share counts constraints, and those of them that the grid checks.
type share struct{ checked, of int }

func (s *share) add(checked bool) {
	if s.of++; checked {
		s.checked++
	}
}

func (s *share) String() string {
	return fmt.Sprintf("%d of %d (%.1f %%)", s.checked, s.of, 100*float64(s.checked)/float64(max(s.of, 1)))
}
