package overview

import (
	"strings"
	"testing"
)

// A sink that waits for a snapshot is not said to be behind by 0 changes.
func TestLagWithoutABacklog(t *testing.T) {
	s := &Sink{Flow: Flow{LagMillis: 110_000}}
	if says := s.lacks(); strings.Contains(says, "0 changes") || !strings.Contains(says, "110 s") {
		t.Errorf("the sink %s", says)
	}
}
