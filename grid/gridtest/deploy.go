package gridtest

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Deploy deploys a unit on every running member, and on each member that starts later. It calls
// newUnit once per member. Under [Run], the unit's leases, pauses and schedules use the virtual
// clock, which starts at midnight UTC on 1 January 2000. Its tables are ordinary spaces.
func (c *Cluster) Deploy(newUnit func() *processingunit.Unit) {
	c.t.Helper()
	c.units = append(c.units, newUnit)
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	units := map[*grid.Grid]*processingunit.Unit{}
	for _, g := range c.members {
		if g != nil {
			// The workers of one member may call the handlers of the next.
			units[g] = newUnit()
			g.Host().Expect(units[g].Name(), true)
		}
	}
	for g, u := range units {
		c.check(u.Deploy(ctx, g))
	}
}

// deployLater deploys units on a member that has just started, once the cluster serves.
func (c *Cluster) deployLater(g *grid.Grid, units []*processingunit.Unit) {
	if len(units) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	g.Host().OnStop(func(context.Context) {
		cancel()
		<-done
	})
	go func() {
		defer close(done)
		for _, u := range units {
			if err := u.Deploy(ctx, g); err != nil && ctx.Err() == nil {
				c.t.Errorf("gridtest: %v", err)
			}
		}
	}()
}

// abort stops a member's workers without a grace period.
func abort(g *grid.Grid) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	g.Host().Stop(ctx)
}
