package web

import (
	"context"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// Descriptions of the member's views of replicated and eventual spaces.
var (
	descViewEntries = spaceDesc("spacegrid_view_entries", "Committed entries in this member's view of a space.")
	descViewBytes   = spaceDesc("spacegrid_view_bytes", "Size of the committed entries in this member's view of a space.")
	descViewMax     = spaceDesc("spacegrid_view_max_bytes", "Maximum size of a replicated or eventual space.")
	descViewAge     = spaceDesc("spacegrid_view_age_seconds", "The view has every write that was acknowledged longer ago; +Inf until it has first caught up.")
	descViewClients = spaceDesc("spacegrid_view_clients", "Clients that get their view of a space from this member.")

	descPendingWrites = spaceDesc("spacegrid_eventual_pending_writes", "Writes that this member holds and has not seen committed.")
	descPendingBytes  = spaceDesc("spacegrid_eventual_pending_bytes", "Size of the pending writes.")
	descPendingAge    = spaceDesc("spacegrid_eventual_pending_seconds", "How long this member has held its oldest pending write.")
	descClockAhead    = spaceDesc("spacegrid_eventual_clock_ahead", "1 while this member holds writes back because their writer's clock is ahead.")
	descCollisions    = spaceDesc("spacegrid_eventual_collisions_total", "Collisions that this member's commits have added to the journal.")
	descDropped       = spaceDesc("spacegrid_eventual_collisions_dropped_total", "Collisions that this member's commits have dropped from a full journal.")
	descPredicted     = spaceDesc("spacegrid_eventual_predicted_collision_rate", "Collisions per second that this member expects in the whole space.")
	descWriteDelay    = spaceDesc("spacegrid_eventual_delay_seconds", "Mean time that writes of other instances took to reach this member.")
)

func spaceDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"space"}, nil)
}

// collectViews publishes the member's views, unless its sample takes too long.
func collectViews(ctx context.Context, m *overview.Monitor, out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	if s, err := m.Sample(ctx); err == nil {
		for i := range s.Views {
			collectView(&s.Views[i], out)
		}
	}
}

func collectView(v *overview.SpaceView, out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, x float64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, x, v.Space)
	}
	age := v.AgeSeconds
	if age < 0 {
		age = math.Inf(1)
	}
	gauge(descViewEntries, float64(v.Entries))
	gauge(descViewBytes, float64(v.Bytes))
	gauge(descViewMax, float64(v.MaxSize))
	gauge(descViewAge, age)
	gauge(descViewClients, float64(v.Clients))
	e := v.Eventual
	if e == nil {
		return
	}
	gauge(descPendingWrites, float64(e.Pending))
	gauge(descPendingBytes, float64(e.PendingBytes))
	gauge(descPendingAge, e.PendingSeconds)
	gauge(descClockAhead, oneIf(e.ClockAhead))
	gauge(descPredicted, e.PredictedRate)
	gauge(descWriteDelay, e.DelaySeconds)
	out <- prometheus.MustNewConstMetric(descCollisions, prometheus.CounterValue, float64(e.Collisions), v.Space)
	out <- prometheus.MustNewConstMetric(descDropped, prometheus.CounterValue, float64(e.Dropped), v.Space)
}
