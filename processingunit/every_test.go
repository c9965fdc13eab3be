package processingunit_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// TestADeadMemberDelaysNoSchedule: the claim that it was waiting for is not granted to it.
func TestADeadMemberDelaysNoSchedule(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var ticks atomic.Int64
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("clock")
			processingunit.Every(u, "tick", "@every 1s", func(context.Context, *processingunit.Job[processingunit.Tick]) error {
				ticks.Add(1)
				return nil
			}, options{Lease: time.Minute})
			return u
		})
		c.Await("two ticks", func() bool { return ticks.Load() >= 2 })
		time.Sleep(300 * time.Millisecond) // between two ticks, when all members wait
		c.Kill(c.Leader("clock/every/tick"))
		before := ticks.Load()
		time.Sleep(10 * time.Second)
		if n := ticks.Load() - before; n < 7 {
			t.Errorf("%d ticks in the 10 seconds after the kill", n)
		}
	})
}
