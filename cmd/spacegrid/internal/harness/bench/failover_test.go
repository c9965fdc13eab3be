package bench

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/bench/failover"
)

// fragileCluster takes all writes, but is never ready again after an injury.
type fragileCluster struct{ injured bool }

func (*fragileCluster) Name() string                 { return "fragile" }
func (*fragileCluster) Missing(failover.Kind) string { return "" }
func (*fragileCluster) Close() error                 { return nil }

func (c *fragileCluster) Writer(context.Context, string) (failover.Writer, error) { return c, nil }

func (*fragileCluster) Write(context.Context, []byte) error {
	time.Sleep(400 * time.Millisecond) // few writes keep the minutes of virtual time short
	return nil
}

func (c *fragileCluster) Ready(context.Context) error {
	if c.injured {
		return errors.New("a member is missing")
	}
	return nil
}

func (c *fragileCluster) Injure(context.Context, failover.Kind, string) (func(context.Context) error, error) {
	c.injured = true
	return func(context.Context) error { return nil }, nil
}

// A peer that does not recover is reported, and measured under the other injuries. Spacegrid must recover.
func TestFailoverTargetThatDoesNotRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func() (failover.Target, error) { return &fragileCluster{}, nil }
		flags := &failoverFlags{kinds: []string{"kill", "pause"}, times: 2}
		var r failoverReport
		if err := r.measure(t.Context(), start, flags, true, t.Logf); err != nil {
			t.Fatal(err)
		}
		if len(r.Results) != 2 || len(r.Incomplete) != 2 || !strings.Contains(r.Incomplete[1], "pause number 2") {
			t.Errorf("a peer: %d results, incomplete %q", len(r.Results), r.Incomplete)
		}
		if err := r.measure(t.Context(), start, flags, false, t.Logf); err == nil {
			t.Error("Spacegrid did not recover, and the run has no error")
		}
	})
}
