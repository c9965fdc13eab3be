// Package meter counts requests and how long things take, cheaply enough for the path of every
// request: a door looks an [Op] up once, and counts a whole pipeline with three atomic additions.
//
// It knows no monitoring system. The web door publishes what is counted here, and package
// overview makes plots of it. Zero values are ready for use, and everything may be used
// concurrently.
package meter
