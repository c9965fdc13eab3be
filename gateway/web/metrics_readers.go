package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// Descriptions of the metrics of readers. All but the look-ups come from the reader's host.
var (
	descReaderState    = readerDesc("state", "1 for the state of a reader that this member hosts.", "state")
	descReaderLag      = readerDesc("lag_seconds", "Age of the oldest change of the database that the reader has not applied.")
	descReaderRetained = readerDesc("retained_bytes", "Log that the database keeps for the reader.")
	descReaderDead     = readerDesc("dead_letters", "Rows that cannot be entries.")
	descReaderRows     = readerDesc("loaded_rows", "Rows that the last load on this member has copied.", "space")
	descReaderChanges  = readerDesc("changes_total", "Changes of rows that the reader has applied from this member.")
	descReaderRejected = readerDesc("rejections_total", "Acknowledged transactions that a shared table has rejected, as passed on by this member.", "space")
	descReaderLookups  = readerDesc("lookups_total", "Queries of this member for rows that were not in memory.")
)

func readerDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("spacegrid_reader_"+name, help, append([]string{"reader"}, labels...), nil)
}

// collectReaders publishes a member's part of the status of readers.
func collectReaders(readers []overview.Reader, out chan<- prometheus.Metric) {
	const millis = 1000
	for i := range readers {
		r := &readers[i]
		send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, kind, v, append([]string{r.Name}, labels...)...)
		}
		if send(descReaderLookups, prometheus.CounterValue, float64(r.Lookups)); r.Host == "" {
			continue
		}
		send(descReaderState, prometheus.GaugeValue, 1, r.State)
		send(descReaderLag, prometheus.GaugeValue, float64(r.LagMillis)/millis)
		send(descReaderRetained, prometheus.GaugeValue, float64(r.RetainedBytes))
		send(descReaderDead, prometheus.GaugeValue, float64(r.DeadLetters))
		send(descReaderChanges, prometheus.CounterValue, float64(r.Changes))
		for _, t := range r.Tables {
			send(descReaderRows, prometheus.GaugeValue, float64(t.Rows), t.Space)
			if t.Owner == "shared" {
				send(descReaderRejected, prometheus.CounterValue, float64(t.Rejections), t.Space)
			}
		}
	}
}
