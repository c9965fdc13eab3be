//go:build linux && race

package tcp

import (
	"errors"
	"net"
	"syscall"
)

// Conn returns nc: the race detector has to be told that a read follows a write, which package syscall does.
func Conn(nc net.Conn) net.Conn { return nc }

func plainOf(nc net.Conn) *net.TCPConn {
	plain, _ := nc.(*net.TCPConn)
	return plain
}

func receive(fd uintptr, b []byte) (int, syscall.Errno) { return outcome(syscall.Read(int(fd), b)) }

func transmit(fd uintptr, b []byte) (int, syscall.Errno) { return outcome(syscall.Write(int(fd), b)) }

func outcome(n int, err error) (int, syscall.Errno) {
	errno, _ := errors.AsType[syscall.Errno](err)
	return max(n, 0), errno
}
