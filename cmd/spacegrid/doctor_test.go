package main

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// A cluster in which no member is ready is a grave finding, and one with some ready members a warning.
func TestDoctorRatesReadyMembers(t *testing.T) {
	for state, want := range map[string]string{"starting": foundGrave, "ready": foundWarning} {
		v := &overview.View{Formed: true, Members: []overview.Member{{State: state}, {State: "no answer"}}}
		if got := checkCluster(v); got.Result != want {
			t.Errorf("%s is rated %s, want %s", got.Says, got.Result, want)
		}
	}
}
