package web

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// traceFrame holds the W3C trace context of a client's message, since a browser cannot set the headers of a
// WebSocket.
type traceFrame struct {
	Traceparent string `json:"traceparent"`
	Tracestate  string `json:"tracestate"`
}

// endMessageSpan ends the span of a client's message, if it has one.
func endMessageSpan(span trace.Span, err error) {
	switch {
	case span == nil:
	case err == nil:
		span.End()
	default:
		tracing.End(span, strings.ToLower(problemOf(err).Name))
	}
}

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
