// Package delay adds a round-trip time to TCP connections in user space, for benchmarks on loopback.
//
// [Tune] delays the connections that a member opens to other members, and a [Proxy] those to any server.
// Each direction gets half of the round trip. Bytes keep their order, and later ones do not wait for
// earlier ones to arrive. Opening a connection, UDP, loss and bandwidth are not simulated.
package delay
