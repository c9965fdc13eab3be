package cluster

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// The backoff doubles with each retry that is aborted, and ends as soon as any move succeeds.
func TestBackoffAfterAbortedMoves(t *testing.T) {
	var balancer groupBalancer
	now := time.Now()
	for _, step := range []struct {
		what    string
		after   time.Duration
		aborted uint64 // the id of the last aborted move; 0 after a success
		want    time.Duration
	}{
		{"the first abort", 0, 1, 5 * time.Second},
		{"a round without news", time.Second, 1, 4 * time.Second},
		{"an abort during the backoff", time.Second, 2, 5 * time.Second},
		{"an aborted retry", 6 * time.Second, 3, 10 * time.Second},
		{"a move of an operator that succeeds", time.Second, 0, 0},
		{"the next abort", time.Second, 4, 5 * time.Second},
	} {
		now = now.Add(step.after)
		balancer.noteSetback(control.GivenUp{ID: step.aborted}, now)
		if got := max(0, balancer.resume.Sub(now)); got != step.want {
			t.Errorf("after %s the balancer waits %v, want %v", step.what, got, step.want)
		}
	}
}
