package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// startsTraces reports whether a request without a trace may begin one. Probes, scrapes and the console's
// polls would crowd out the traces of the application.
func (rt *route) startsTraces() bool {
	return rt.op != "health" && rt.op != "metrics" && rt.op != "inspect" && rt.op != "describe"
}

var (
	descSpansExported = prometheus.NewDesc("spacegrid_spans_exported_total", "Spans that the collector has accepted.", nil, nil)
	descSpansDropped  = prometheus.NewDesc("spacegrid_spans_dropped_total", "Sampled spans that were dropped because the collector failed or was too slow.", nil, nil)
)

func collectSpans(out chan<- prometheus.Metric) {
	out <- prometheus.MustNewConstMetric(descSpansExported, prometheus.CounterValue, float64(tracing.Exported.Load()))
	out <- prometheus.MustNewConstMetric(descSpansDropped, prometheus.CounterValue, float64(tracing.Dropped.Load()))
}
