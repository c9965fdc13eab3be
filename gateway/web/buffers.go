package web

import (
	"net"
	"sync"
	"time"
)

// buffers are shared by the connections that are being written to: one that rests has none.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// keptBytes is the largest buffer that is used again.
const keptBytes = 2 * writeBudget

// borrow returns an empty buffer, which is the caller's until giveBack.
func borrow() *[]byte { return buffers.Get().(*[]byte) }

func giveBack(b *[]byte) {
	if *b = (*b)[:0]; cap(*b) <= keptBytes {
		buffers.Put(b)
	}
}

// corked is a connection whose writer can hold back what it writes, so that
// several WebSocket messages leave in one system call. The library writes each
// message by itself, and answers protocol errors from its reader, which is why
// there is a lock.
type corked struct {
	net.Conn
	timeout time.Duration // for one write to the network

	mu   sync.Mutex
	held *[]byte // nil: it writes at once
}

// Write implements net.Conn.
func (c *corked) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held != nil {
		*c.held = append(*c.held, p...)
		return len(p), nil
	}
	return c.send(p)
}

// SetWriteDeadline does nothing: each write to the network has its own time.
func (c *corked) SetWriteDeadline(time.Time) error { return nil }

// hold keeps what is written from now on until release.
func (c *corked) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = borrow()
}

// release sends what was held back. It blocks until the client has accepted it
// or the time is up.
func (c *corked) release() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(*c.held) > 0 {
		_, err = c.send(*c.held)
	}
	giveBack(c.held)
	c.held = nil
	return err
}

// send writes to the network. The caller holds mu.
func (c *corked) send(p []byte) (int, error) {
	if err := c.Conn.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
