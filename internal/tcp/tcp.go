// Package tcp reads and writes sockets without telling Go's scheduler, and waits for idle ones
// without a goroutine each: see [Poller].
//
// Package net announces each read and write as a system call that may block, although its sockets
// never do. That wakes the runtime's monitor thread, which then looks every 20 µs, and hands the
// processor to another thread if a call outlasts two looks. For small messages this costs about as
// much as the call. Waiting, deadlines and closing stay with package net.
package tcp

import "net"

// Listener returns one whose connections have passed through [Conn].
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Conn(nc), nil
}
