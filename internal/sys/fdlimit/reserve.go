package fdlimit

import (
	"math"
	"net"
	"syscall"
)

// The reserve is a quarter of the limit within these bounds, and never more than half of it.
const (
	minReserve = 512
	// MaxReserve is the reserve under a generous limit.
	MaxReserve = 2048
)

// Share is the divisor of the reserve that gives one use its part.
type Share int

// The shares. With a Refuser for each of three ports they add up to four fifths of the
// reserve; the rest is for outgoing connections and for files being written.
const (
	StoreFiles   Share = 4  // cached tables of the store
	LogFiles     Share = 8  // cached tables of the raft logs
	Members      Share = 4  // connections of other members
	Unidentified Share = 16 // connections to the member port before their preface or login
	Operators    Share = 32 // clients of the member port, so that a full member can be inspected
	Gossip       Share = 32 // incoming gossip streams
	refusals     Share = 64 // connections that one port is refusing
)

// Size returns how many descriptors the share has, at least 1.
func (s Share) Size() int { return max(1, Reserve(Limit())/int(s)) }

// Limit returns how many descriptors the process may have open (RLIMIT_NOFILE).
func Limit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil || limit.Cur > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(limit.Cur)
}

// Reserve returns how many descriptors of a limit clients may not use.
func Reserve(limit int) int { return min(max(limit/4, minReserve), MaxReserve, limit/2) }

// Reserved reports whether a connection holds a descriptor of the reserve. It is false for
// connections that are no sockets.
func Reserved(nc net.Conn) (reserved bool) {
	socket, ok := innermost(nc).(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	limit := Limit()
	// It fails only for a closed connection, which holds no descriptor.
	_ = raw.Control(func(fd uintptr) { reserved = int(fd) >= limit-Reserve(limit) })
	return reserved
}

// innermost returns the connection below TLS and similar layers.
func innermost(nc net.Conn) net.Conn {
	for {
		layer, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			return nc
		}
		nc = layer.NetConn()
	}
}
