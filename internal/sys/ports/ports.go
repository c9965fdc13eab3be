// Package ports finds loopback ports for the servers that tests and measurements start.
//
// A port that is merely free can be found twice: its server has yet to start, or is being
// restarted. So a process reserves blocks of ports for its whole life, each by a socket on the
// block's first port, and hands out the others in turn.
package ports

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
)

const (
	// The ports lie below those of outgoing connections: a connection to a dead server must
	// not be able to meet itself.
	firstPort  = 22000
	blocks     = 625
	blockPorts = 16
	// maxBlocks is how many one process reserves. Then it hands out again, the oldest first,
	// the ports that are not in use.
	maxBlocks = 128
)

// pool is the ports of one process.
type pool struct {
	mu       sync.Mutex
	reserved []net.PacketConn
	ports    []int
	next     int // index into ports
}

var own pool

// Free returns n loopback addresses that are free for TCP and UDP, and that no other caller
// on this machine gets.
func Free(ctx context.Context, n int) ([]string, error) { return own.free(ctx, n) }

func (p *pool) free(ctx context.Context, n int) ([]string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var addrs []string
	for tries := 0; len(addrs) < n; tries++ {
		if p.next == len(p.ports) && !p.reserve(ctx) {
			p.next = 0
		}
		if len(p.ports) == 0 || tries == maxBlocks*blockPorts {
			return nil, errors.New("ports: too few are free on the loopback interface (run less at once)")
		}
		port := p.ports[p.next]
		p.next++
		if !slices.Contains(addrs, address(port)) && binds(syscall.SOCK_STREAM, port) && binds(syscall.SOCK_DGRAM, port) {
			addrs = append(addrs, address(port))
		}
	}
	return addrs, nil
}

// reserve adds a block, if it may and finds one.
func (p *pool) reserve(ctx context.Context) bool {
	if len(p.reserved) == maxBlocks {
		return false
	}
	for _, block := range rand.Perm(blocks) {
		first := firstPort + block*blockPorts
		if c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address(first)); err == nil {
			p.reserved = append(p.reserved, c)
			for port := first + 1; port < first+blockPorts; port++ {
				p.ports = append(p.ports, port)
			}
			return true
		}
	}
	return false
}

// binds tries a port. No process is forked meanwhile: it would hold the port until its exec.
func binds(kind, port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, kind, 0)
	if err != nil {
		return false
	}
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
	return errors.Join(err, syscall.Close(fd)) == nil
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
