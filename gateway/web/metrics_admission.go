package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

var (
	descAdmissionLimit   = prometheus.NewDesc("spacegrid_admission_limit_slots", "Concurrency limit of admission control; 0 while there is none.", nil, nil)
	descAdmissionRunning = prometheus.NewDesc("spacegrid_admission_running_slots", "Slots that running requests hold.", nil, nil)
	descAdmissionWaiting = prometheus.NewDesc("spacegrid_admission_waiting_requests", "Requests that wait for a slot.", nil, nil)
	descAdmissionWaits   = prometheus.NewDesc("spacegrid_admission_wait_seconds", "Time that requests have waited for a slot.", nil, nil)
	descAdmissionRefused = prometheus.NewDesc("spacegrid_admission_refused_total", "Requests that admission control has ended without effect, by reason.", []string{"reason"}, nil)

	descShieldLimit   = prometheus.NewDesc("spacegrid_worker_limit_calls", "Calls that this worker passes on to the members at a time.", nil, nil)
	descShieldRunning = prometheus.NewDesc("spacegrid_worker_running_calls", "Calls that this worker has passed on, and that have not returned.", nil, nil)
	descShieldWaiting = prometheus.NewDesc("spacegrid_worker_waiting_calls", "Calls that wait for this worker's limit.", nil, nil)
	descShieldRefused = prometheus.NewDesc("spacegrid_worker_refused_total", "Calls that this worker has ended without passing them on.", nil, nil)
)

// collectShield publishes the admission control of a process that is no member.
func (s *Server) collectShield(out chan<- prometheus.Metric) {
	shield := engine.Cluster.ShieldOf(engine.Router(s.grid))
	if shield == nil {
		return
	}
	status := shield.Status()
	out <- prometheus.MustNewConstMetric(descShieldLimit, prometheus.GaugeValue, float64(status.Limit))
	out <- prometheus.MustNewConstMetric(descShieldRunning, prometheus.GaugeValue, float64(status.Running))
	out <- prometheus.MustNewConstMetric(descShieldWaiting, prometheus.GaugeValue, float64(status.Waiting))
	out <- prometheus.MustNewConstMetric(descShieldRefused, prometheus.CounterValue, float64(status.Refused))
}

func collectAdmission(s *admission.Status, out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(descAdmissionLimit, prometheus.GaugeValue, float64(s.Limit))
	out <- prometheus.MustNewConstMetric(descAdmissionRunning, prometheus.GaugeValue, float64(s.Running))
	out <- prometheus.MustNewConstMetric(descAdmissionWaiting, prometheus.GaugeValue, float64(s.Waiting))
	out <- prometheus.MustNewConstSummary(descAdmissionWaits, s.Waits, s.Waited.Seconds(), nil)
	for reason, n := range map[string]uint64{"overloaded": s.Refused, "expired": s.Expired, "quota": s.OverQuota} {
		out <- prometheus.MustNewConstMetric(descAdmissionRefused, prometheus.CounterValue, float64(n), reason)
	}
}
