package declared

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Below level 25, a table's types get 1.5 KiB and its columns are declared up to 256, with a warning. From it on, all are kept.
func TestDerivedTypesFitTheLevel(t *testing.T) {
	columns := func(n int, sql string) (fields []space.Field) {
		for i := range n {
			f, _ := SQLField(fmt.Sprint("c", i), sql)
			f.Column = "plain"
			fields = append(fields, f)
		}
		return fields
	}
	for _, c := range []struct {
		fields        []space.Field
		want, warning string
	}{
		{columns(1, "enum("+strings.Repeat("a", maxNarrowSQLBytes)+")"), longEnum, ""},
		{columns(250, "timeofday"), "timeofday", "lacks the last 122"},
		{columns(space.MaxFields+1, "uuid"), "", "table t has 257 columns"},
	} {
		first := ""
		if narrow := FitDerived(c.fields, space.LevelColumns); len(narrow) > 0 {
			first = narrow[0].SQL
		}
		if warning := Undeclared("t", c.fields, space.LevelColumns); first != c.want || !strings.Contains(warning, c.warning) {
			t.Errorf("at level 24, the first of %d columns has the type %.20q, and the warning is %.200q", len(c.fields), first, warning)
		}
		if !slices.Equal(FitDerived(c.fields, space.NewestLevel), c.fields) || Undeclared("t", c.fields, space.NewestLevel) != "" {
			t.Errorf("%d columns are not kept whole", len(c.fields))
		}
	}
}
