//go:build !linux || race

package tcp

import "net"

// Conn returns nc unchanged. Only Linux supports raw system calls from programs, and the race
// detector needs package syscall to tell it that a read happens after a write.
func Conn(nc net.Conn) net.Conn { return nc }
