// Package drills tries what operators see, with real processes: alarms and their advice, the counts
// of requests, the console in Chromium, what looking costs, and the alert rules in Prometheus.
//
// They take minutes and need those programs, so go test runs them only with -drills. Each has a
// target in the Makefile, prints its figures, and ends with one line of JSON. Without the flag, a
// short form tries a few alarms.
package drills
