package tcp

import (
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Poller waits for connections on which nothing comes, so that they need no goroutine and no
// buffer meanwhile. The zero value is ready; it takes a goroutine and a file from the first Rest
// until Close. All methods may be called concurrently.
type Poller struct {
	mu      sync.Mutex
	system  *epoll // nil until the first rest
	closed  bool
	last    Rest
	rests   map[Rest]resting
	running sync.WaitGroup
}

// Rest names one wait of a Poller. Zero is none.
type Rest uint32

type resting struct {
	resume func()
	timer  *time.Timer
}

// Rest calls resume once, in a new goroutine: when there is something to read from nc, the other
// side has closed it, the time has come, or Wake or Close is called. Closing nc is not noticed.
//
// The poller looks at the socket, not at buffers above it. So call it after a read has run into
// its deadline, which also shows that a connection with TLS holds nothing back.
//
// It returns zero and never calls resume if the system cannot do this, nc is no open socket, or
// the poller is closed. The caller then waits in Read.
func (p *Poller) Rest(nc net.Conn, until time.Time, resume func()) Rest {
	p.mu.Lock()
	defer p.mu.Unlock()
	socket, ok := socketOf(nc)
	if !ok || p.closed || !p.start() {
		return 0
	}
	p.last = max(p.last+1, 1)
	r := p.last
	if p.system.arm(socket, r) != nil {
		return 0
	}
	p.rests[r] = resting{resume, time.AfterFunc(time.Until(until), func() { p.Wake(r) })}
	return r
}

// start reports whether the system is waiting for sockets. The caller holds mu.
func (p *Poller) start() bool {
	if p.system != nil {
		return true
	}
	system, err := openEpoll()
	if err != nil {
		return false
	}
	p.system, p.rests = system, map[Rest]resting{}
	p.running.Go(func() { system.run(p.Wake) })
	return true
}

// Wake ends a rest, unless it is over.
func (p *Poller) Wake(r Rest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if x, ok := p.rests[r]; ok {
		delete(p.rests, r)
		x.timer.Stop()
		go x.resume()
	}
}

// Close ends all rests. It does not wait for what they resume, and may be called twice.
func (p *Poller) Close() {
	p.mu.Lock()
	system, rests := p.system, slices.Collect(maps.Keys(p.rests))
	p.closed, p.system = true, nil
	p.mu.Unlock()
	for _, r := range rests {
		p.Wake(r)
	}
	if system != nil {
		system.close()
	}
	p.running.Wait()
}

// socketOf returns the socket of a connection, also below TLS.
func socketOf(nc net.Conn) (syscall.RawConn, bool) {
	if secured, ok := nc.(*tls.Conn); ok {
		nc = secured.NetConn()
	}
	plain, ok := nc.(syscall.Conn)
	if !ok {
		return nil, false
	}
	socket, err := plain.SyscallConn()
	return socket, err == nil
}
