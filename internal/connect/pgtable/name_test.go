package pgtable_test

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// A name is literal unless it has a double quote, which makes it SQL.
func TestParseName(t *testing.T) {
	for name, want := range map[string]string{
		`Order`: `"Order"`, `Shop.Order items.x`: `"Shop"."Order items.x"`, `"Order"`: `"Order"`, `Shop . "a.""b"`: `"shop"."a.""b"`,
		`db."s".T`: `"db"."s"."t"`, `"open`: "", `a"b"`: "", `"a".`: "", `""`: "",
	} {
		if parts, err := pgtable.ParseName(name); parts.Sanitize() != want || (err != nil) != (want == "") {
			t.Errorf("%s: %s, %v; want %s", name, parts.Sanitize(), err, want)
		}
	}
}
