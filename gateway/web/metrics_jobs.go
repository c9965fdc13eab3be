package web

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

var (
	descSpaceOps = prometheus.NewDesc("spacegrid_space_operations_total",
		"Reads and writes that this member has served in a space; an estimate under load.", []string{"space", "kind"}, nil)
	descJobs        = prometheus.NewDesc("spacegrid_jobs", "Jobs of a queue in the whole grid, by state.", []string{"queue", "state"}, nil)
	descJobAge      = prometheus.NewDesc("spacegrid_jobs_oldest_seconds", "Lower bound on how long a job of a queue has been ready.", []string{"queue"}, nil)
	descScheduleRan = prometheus.NewDesc("spacegrid_schedule_last_run_time_seconds", "When a schedule last succeeded, since 1970.", []string{"unit", "name"}, nil)
	descScheduleDue = prometheus.NewDesc("spacegrid_schedule_next_run_time_seconds", "When the next run of a schedule is or was due, since 1970.", []string{"unit", "name"}, nil)
)

// collectOperations publishes the operations that a sample has for each space.
func collectOperations(s *overview.Sample, out chan<- prometheus.Metric) {
	for name, ops := range s.Process.Spaces {
		out <- prometheus.MustNewConstMetric(descSpaceOps, prometheus.CounterValue, float64(ops.Reads), name, "read")
		out <- prometheus.MustNewConstMetric(descSpaceOps, prometheus.CounterValue, float64(ops.Writes), name, "write")
	}
}

// collectJobs publishes the queues and schedules of a view.
func collectJobs(v *overview.View, out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, x float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, x, labels...)
	}
	for _, q := range v.Queues {
		for state, n := range map[string]int{"ready": q.Ready, "running": q.Running, "waiting": q.Waiting, "dead": q.Dead} {
			gauge(descJobs, float64(n), q.Name, state)
		}
		gauge(descJobAge, q.OldestSeconds, q.Name)
	}
	for _, s := range v.Schedules {
		unit, name := strings.ToValidUTF8(s.Unit, "?"), strings.ToValidUTF8(s.Name, "?")
		if !s.Last.IsZero() {
			gauge(descScheduleRan, float64(s.Last.Unix()), unit, name)
		}
		if !s.Next.IsZero() {
			gauge(descScheduleDue, float64(s.Next.Unix()), unit, name)
		}
	}
}
