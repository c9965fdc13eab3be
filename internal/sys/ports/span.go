package ports

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"syscall"
)

// SpanPorts is the number of ports of a Span.
const SpanPorts = 2*blockPorts - 1

// Span reserves two adjacent blocks, for servers whose ports are offsets from one base. All SpanPorts
// ports from base on are free for TCP, and all but base+15 for UDP. Call release after the servers have ended.
func Span(ctx context.Context) (base int, release func(), err error) {
	for _, block := range rand.Perm(blocks - 1) {
		first := firstPort + block*blockPorts
		var held []net.PacketConn
		release = func() {
			for _, c := range held {
				_ = c.Close() // nothing was sent
			}
		}
		free := true
		for port := first; free && port <= first+SpanPorts; port++ {
			if (port-first)%blockPorts != 0 {
				free = binds(syscall.SOCK_DGRAM, port)
			} else if c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address(port)); err == nil {
				held = append(held, c)
			} else {
				free = false
			}
			free = free && binds(syscall.SOCK_STREAM, port)
		}
		if free {
			return first + 1, release, nil
		}
		release()
	}
	return 0, nil, errors.New("ports: too few are free on the loopback interface (run less at once)")
}
