// Package monitoring has the alert rules for Prometheus and the dashboard for Grafana, as one
// table of signals beside the kinds of alarms. Its test writes the files in docs/monitoring:
//
//	go test ./internal/status/monitoring -update
//
// make alerts puts them before promtool and a real Prometheus.
package monitoring
