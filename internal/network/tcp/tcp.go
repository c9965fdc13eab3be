// Package tcp reads and writes sockets with raw system calls, which bypass the Go scheduler's
// bookkeeping. It also parks idle connections so that they need no goroutine: see [Poller].
//
// Package net treats every read and write as a system call that may block, although its sockets are
// non-blocking. That wakes the runtime's monitor thread (sysmon), which then polls every 20 µs and
// hands the processor to another thread if a call spans two polls. For small messages, this
// overhead is about as large as the call itself. Blocking, deadlines and closing are still handled
// by package net.
package tcp

import "net"

// Listener returns a listener that wraps each accepted connection with [Conn].
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Conn(nc), nil
}
