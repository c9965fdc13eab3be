package overview

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// A sink that waits for a choice is not reported as one that a retry will bring back.
func TestASinkThatWaitsForAChoice(t *testing.T) {
	for _, trouble := range []string{AwaitsChoice, source.MissedChanges, source.SetBack} {
		s := Sink{alarms: map[string][]string{"away": {"m1"}}}
		s.Trouble = trouble
		if a := sinkAway(new(View), &s); !strings.Contains(a.Do, "Run one of those commands") {
			t.Errorf("%s: %s", trouble, a.Do)
		}
	}
}
