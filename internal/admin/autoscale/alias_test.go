package autoscale

import (
	"slices"
	"testing"
)

// A unit's file may use merge keys, and aliases in lists.
func TestParseResolvesAliases(t *testing.T) {
	f, err := Parse([]byte("unit: &name shop\nrun: [*name]\ninstances: &limits {min: 3, max: 9}\nmembers: {<<: *limits, max: 5}"))
	if err != nil || f.Members != (Range{Min: 3, Max: 5}) || !slices.Equal(f.Run, []string{"shop"}) {
		t.Errorf("got %+v, %v", f, err)
	}
}
