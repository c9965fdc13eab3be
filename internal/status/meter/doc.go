// Package meter counts requests and measures latencies, cheaply enough for every request: a port
// looks up an [Op] once, and counts a whole pipeline with three atomic additions.
//
// It depends on no monitoring system. The HTTP port publishes the counters, and package overview
// plots them. Zero values are ready for use, and everything is safe for concurrent use.
package meter
