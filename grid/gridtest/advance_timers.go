package gridtest

import (
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// skipTo sets the members' wall clocks forward to end, and stops at the time of each timer until that has fired.
func (c *Cluster) skipTo(g *grid.Grid, end time.Time) {
	c.t.Helper()
	for stop := g.Wall(); ; {
		c.skipped.Add(int64(max(stop.Sub(g.Wall()), 0)))
		c.Await("a member fires the timers that are due", func() bool {
			return c.firstTimer(g, grid.Where(jobstate.TimerDueField+" <= ?", stop)).IsZero()
		})
		if !stop.Before(end) {
			return
		}
		// A timer that was set for a time that has passed gets no stop, or one that repeats that would never let the clock go on.
		if stop = c.firstTimer(g, grid.Where(jobstate.TimerDueField+" > ?", g.Wall())); stop.IsZero() || stop.After(end) {
			stop = end
		}
	}
}

// firstTimer returns the earliest time of the timers that match a filter, or the zero time.
func (c *Cluster) firstTimer(g *grid.Grid, f grid.Filter) (first time.Time) {
	c.t.Helper()
	spaces := g.Router().State().Spaces
	for i := range spaces {
		if !jobstate.HasTimers(&spaces[i]) {
			continue
		}
		page, err := g.QueryPage(c.t.Context(), spaces[i].Name, f, grid.QueryOptions{OrderBy: jobstate.TimerDueField, Limit: 1})
		c.check(err)
		for _, e := range page.Values {
			if due := jobstate.TimerDue(e.Value); first.IsZero() || due.Before(first) {
				first = due
			}
		}
	}
	return first
}
