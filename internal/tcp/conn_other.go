//go:build !linux || race

package tcp

import "net"

// Conn returns nc. Only Linux lets programs make system calls of their own, and the race detector
// has to be told that a read follows a write.
func Conn(nc net.Conn) net.Conn { return nc }
