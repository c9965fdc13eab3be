package main

import (
	"strings"
	"testing"
)

// The warning names exactly the members that are known to run a release before 0.8.
func TestEarlierReleasesWarning(t *testing.T) {
	current := []upgradeMember{{Name: "a", Version: "0.8.0-dev"}, {Name: "b", Version: "0.10.1"}, {Name: "c", Version: "1.0.0"}, {Name: "away"}}
	if got := earlierReleasesWarning(current); got != "" {
		t.Errorf("without an earlier release: %s", got)
	}
	mixed := append([]upgradeMember{{Name: "x", Version: "0.7.0"}, {Name: "y", Version: "0.4.6"}}, current...)
	if got := earlierReleasesWarning(mixed); !strings.Contains(got, " on x, y, so ") {
		t.Errorf("with two earlier releases: %q", got)
	}
}
