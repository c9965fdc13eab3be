//go:build !linux

package serve

import "net"

// stopHandshakes needs a socket filter, which only Linux has.
func stopHandshakes(*net.TCPListener) bool { return false }
