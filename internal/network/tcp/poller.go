package tcp

import (
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Poller parks idle connections, so that they need no goroutine or buffer while they wait for
// input. The zero value is ready to use. It holds one goroutine and one file descriptor from the
// first call of Rest until Close. It is safe for concurrent use.
type Poller struct {
	mu      sync.Mutex
	system  *epoll // nil until the first call of Rest
	closed  bool
	last    Rest
	rests   map[Rest]resting
	running sync.WaitGroup
}

// Rest identifies one parked wait of a Poller. Zero means none.
type Rest uint32

type resting struct {
	resume func()
	timer  *time.Timer
}

// Rest parks nc. It calls resume once, in a new goroutine, when nc becomes readable, the peer
// closes it, the time until is reached, or Wake or Close is called. Closing nc locally is not
// detected.
//
// The poller watches the socket and not the buffers above it. Call Rest only after a read has timed
// out, which shows that a TLS connection has no buffered data either.
//
// Rest returns zero and never calls resume if the platform does not support parking, nc is not an
// open socket, or the poller is closed. The caller must then block in Read instead.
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

// start opens the epoll instance if necessary, and reports whether it is available. The caller
// holds mu.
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

// Wake resumes a parked connection. It does nothing if the wait has already ended.
func (p *Poller) Wake(r Rest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if x, ok := p.rests[r]; ok {
		delete(p.rests, r)
		x.timer.Stop()
		go x.resume()
	}
}

// Close resumes all parked connections and stops the poller. It does not wait for the resume
// functions, and may be called more than once.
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

// socketOf returns the socket of a connection, below any layers such as TLS.
func socketOf(nc net.Conn) (syscall.RawConn, bool) {
	for {
		layer, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		nc = layer.NetConn()
	}
	plain, ok := nc.(syscall.Conn)
	if !ok {
		return nil, false
	}
	socket, err := plain.SyscallConn()
	return socket, err == nil
}
