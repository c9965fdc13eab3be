package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// A client that gives a wait up learns its outcome, so the leader counts no failure, even if the command was still being replicated.
// Workers do that whenever another partition has a job for them.
func TestAWaitThatIsGivenUpIsNoFailure(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		g, leader := c.Dial(), c.Leader("absent")
		take := func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(10*time.Millisecond, cancel)
			if _, err := g.Take(ctx, "default", "absent", grid.TakeOptions{Wait: time.Minute}); !errors.Is(err, context.Canceled) || errors.Is(err, grid.ErrIndeterminate) {
				t.Errorf("a wait that is given up: %v", err)
			}
		}
		take() // it connects
		c.Cut(leader, (leader+1)%3)
		c.Cut(leader, (leader+2)%3)
		time.AfterFunc(20*time.Millisecond, c.Heal)
		take()
		results := c.Member(leader).Node().Monitor().Requests.Read()[meter.Key{Door: meter.Member, Op: "take"}].Results
		if results["cancelled"] == 0 || results[meter.Indeterminate] > 0 {
			t.Errorf("the leader has counted %v", results)
		}
	})
}
