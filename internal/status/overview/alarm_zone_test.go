package overview

import (
	"strings"
	"testing"
)

func inZones(zones ...string) func(*View, *Member) {
	return func(v *View, _ *Member) {
		for i, zone := range zones {
			v.Members[i].Zone = zone
		}
	}
}

// The alarm names the zone that a group cannot do without. A grid that names no zones has none.
func TestZoneRisk(t *testing.T) {
	for zones, want := range map[string]string{
		",,":    "",
		"a,b,c": "",
		"a,a,a": "The loss of zone a would stop groups 0 and 1.",
		"a,b,b": "The loss of zone b would stop groups 0 and 1.",
		"a,,":   "The loss of zone (none) would stop groups 0 and 1.",
	} {
		v, got := healthy(), ""
		inZones(strings.Split(zones, ",")...)(v, nil)
		zoneRisk(v, func(a Alarm) { got = a.Says })
		if got != want {
			t.Errorf("zones %s: %q, want %q", zones, got, want)
		}
	}
}
