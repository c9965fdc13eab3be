package tcp

import (
	"net"
	"time"
)

// Hangup describes the close of a connection by its peer. It is zero if the system does not tell.
type Hangup struct {
	At time.Time // zero while the connection is open
	// Silence is the time from the peer's last data to the close, or until now. It is accurate to a tick of the kernel.
	Silence time.Duration
}

// HangupOf asks the kernel whether the peer has closed a connection, or its sending side. It does not read or block.
func HangupOf(nc net.Conn) Hangup {
	socket, ok := socketOf(nc)
	if !ok {
		return Hangup{}
	}
	return hangupOf(socket)
}

// After returns when the peer hung up if it had been silent for at least patience by then, and else zero.
func (h Hangup) After(patience time.Duration) time.Time {
	if h.Silence < patience {
		return time.Time{}
	}
	return h.At
}
