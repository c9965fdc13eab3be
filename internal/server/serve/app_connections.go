package serve

import (
	"container/list"
	"net"
	"net/http"
	"sync"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// appConnections are the open connections of the application's port. At a limit, the one that has been idle for longest
// makes room for a new one, so that idle connections cannot lock visitors out.
type appConnections struct {
	limit int

	mu   sync.Mutex
	open map[net.Conn]*list.Element // nil unless the connection is idle
	idle list.List                  // of net.Conn, the longest idle first
}

func newAppConnections(limit int) *appConnections {
	return &appConnections{limit: limit, open: map[net.Conn]*list.Element{}}
}

// track is an http.Server's ConnState.
func (c *appConnections) track(nc net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element, known := c.open[nc]
	if element != nil {
		c.idle.Remove(element)
	}
	switch {
	case state == http.StateClosed || state == http.StateHijacked:
		delete(c.open, nc)
	case state == http.StateIdle && known:
		c.open[nc] = c.idle.PushBack(nc)
	case state == http.StateNew || known: // one that closeIdle has taken stays out
		c.open[nc] = nil
	}
}

func (c *appConnections) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open)
}

// admits reports whether a new connection may be served, and closes an idle one if that takes it.
func (c *appConnections) admits(nc net.Conn) bool {
	return !fdlimit.Reserved(nc) && (c.count() < c.limit || c.closeIdle())
}

// closeIdle closes the connection that has been idle for longest, and reports whether there was one.
func (c *appConnections) closeIdle() bool {
	c.mu.Lock()
	var nc net.Conn
	if oldest := c.idle.Front(); oldest != nil {
		nc = c.idle.Remove(oldest).(net.Conn)
		delete(c.open, nc)
	}
	c.mu.Unlock()
	if nc != nil {
		_ = nc.Close() // it fails only if the client was faster
	}
	return nc != nil
}

// reclaimingListener does the same at the limit of open files. A new connection then has a reserved descriptor, so it moves
// to the one that an idle connection frees.
type reclaimingListener struct {
	*net.TCPListener
	connections *appConnections
}

func (l reclaimingListener) Accept() (net.Conn, error) {
	nc, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	if !fdlimit.Reserved(nc) {
		return nc, nil
	}
	return l.move(nc), nil
}

// move returns nc itself if it cannot be moved, which appConnections.admits then refuses.
func (l reclaimingListener) move(nc *net.TCPConn) net.Conn {
	// Both File and FileConn duplicate to the lowest free descriptor, so the idle connection is closed between them.
	file, err := nc.File()
	if err != nil {
		return nc
	}
	defer file.Close()
	if !l.connections.closeIdle() {
		return nc
	}
	moved, err := net.FileConn(file)
	if err != nil {
		return nc
	}
	_ = nc.Close() // the socket stays open through its duplicate
	return moved
}
