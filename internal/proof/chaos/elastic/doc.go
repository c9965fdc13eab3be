// Package elastic lets member processes come, go and die under load, and judges what clients
// have seen. [Run] plays one of the [Scenes].
//
// The load is every workload there is, each judged from its history, and beside them writes and
// reads on a schedule that is fixed before the run. Their latency counts from the moment at which
// they were due.
package elastic
