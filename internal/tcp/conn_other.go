//go:build !linux

package tcp

import (
	"net"
	"syscall"
)

// Conn returns nc. Only Linux lets programs make system calls of their own.
func Conn(nc net.Conn) net.Conn { return nc }

func plainOf(net.Conn) *net.TCPConn { return nil }

func receive(uintptr, []byte) (int, syscall.Errno)  { return 0, syscall.EINVAL }
func transmit(uintptr, []byte) (int, syscall.Errno) { return 0, syscall.EINVAL }
