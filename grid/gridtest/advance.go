package gridtest

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// Advance sets the members' wall clocks forward by d, and stops at each time at which a schedule or a timer is
// due until that run has ended. Its cost follows the number of runs, whereas time.Sleep simulates every
// heartbeat. A run that fails is left to its backoff, which takes time.Sleep.
//
// Only grid.Grid.Wall of the members moves, which is the clock of schedules and timers. time.Now, leases, snoozed
// jobs and the handles of [Cluster.Dial] do not. A scheduled function should take its time from Tick.At,
// and the time of a timer should be counted from Wall.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	running := slices.IndexFunc(c.members, func(g *grid.Grid) bool { return g != nil })
	g := c.Member(max(running, 0))
	for end := g.Wall().Add(d); ; {
		due := slices.DeleteFunc(c.settledSchedules(g), func(s jobstate.Schedule) bool { return s.Attempts > 0 || s.Next.After(end) })
		if len(due) == 0 {
			c.skipTo(g, end)
			return
		}
		first := slices.MinFunc(due, func(a, b jobstate.Schedule) int { return a.Next.Compare(b.Next) })
		c.skipTo(g, first.Next)
		c.Await("a member runs schedule "+first.Name+" of unit "+first.Unit, func() bool {
			_ = jobs.WakeSchedule(c.t.Context(), g, first.Unit, first.Name) // it fails if the run has begun
			return !slices.ContainsFunc(c.settledSchedules(g), func(s jobstate.Schedule) bool {
				return s.Unit == first.Unit && s.Name == first.Name && s.Next.Equal(first.Next) && s.Attempts == 0
			})
		})
	}
}

// settledSchedules returns the schedules once none is running and each has its next time. A run ends
// within its own timeout.
func (c *Cluster) settledSchedules(g *grid.Grid) (all []jobstate.Schedule) {
	c.t.Helper()
	for {
		c.Await("every schedule has a next run", func() bool {
			var err error
			all, err = jobs.Schedules(c.t.Context(), g)
			c.check(err)
			return !slices.ContainsFunc(all, func(s jobstate.Schedule) bool { return s.Next.IsZero() && !s.Running })
		})
		if !slices.ContainsFunc(all, func(s jobstate.Schedule) bool { return s.Running && s.Attempts == 0 }) {
			return all
		}
		time.Sleep(pollTime)
	}
}
