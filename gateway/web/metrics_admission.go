package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

var (
	descAdmissionLimit   = prometheus.NewDesc("spacegrid_admission_limit_slots", "Concurrency limit of admission control; 0 while there is none.", nil, nil)
	descAdmissionRunning = prometheus.NewDesc("spacegrid_admission_running_slots", "Slots that running requests hold.", nil, nil)
	descAdmissionWaiting = prometheus.NewDesc("spacegrid_admission_waiting_requests", "Requests that wait for a slot.", nil, nil)
	descAdmissionWaits   = prometheus.NewDesc("spacegrid_admission_wait_seconds", "Time that requests have waited for a slot.", nil, nil)
	descAdmissionRefused = prometheus.NewDesc("spacegrid_admission_refused_total", "Requests that admission control has ended without effect, by reason.", []string{"reason"}, nil)
)

func collectAdmission(s *admission.Status, out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(descAdmissionLimit, prometheus.GaugeValue, float64(s.Limit))
	out <- prometheus.MustNewConstMetric(descAdmissionRunning, prometheus.GaugeValue, float64(s.Running))
	out <- prometheus.MustNewConstMetric(descAdmissionWaiting, prometheus.GaugeValue, float64(s.Waiting))
	out <- prometheus.MustNewConstSummary(descAdmissionWaits, s.Waits, s.Waited.Seconds(), nil)
	for reason, n := range map[string]uint64{"overloaded": s.Refused, "expired": s.Expired, "quota": s.OverQuota} {
		out <- prometheus.MustNewConstMetric(descAdmissionRefused, prometheus.CounterValue, float64(n), reason)
	}
}
