package connector

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// streamWait is how long each end of a new connection waits for the connector to start.
const streamWait = 3 * time.Second

// Dial opens a connection to the Listener of a connector, through the member port of its host. The
// connection is closed when the connector gets another term, so a frozen host blocks no caller for
// longer than its replacement takes.
func (h *Host) Dial(ctx context.Context, name string) (net.Conn, error) {
	a, err := h.awaitHost(ctx, name)
	if err != nil {
		return nil, err
	}
	nc, err := h.cluster.Dial(ctx, a.Member)
	if err != nil {
		return nil, err
	}
	if _, err := nc.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(name))), name...)); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	c := newStreamConn(nc)
	go func() { // ends with the connection
		for {
			view, changed := h.cluster.View()
			if now, _ := view.lookup(name); now != a {
				_ = c.Close()
			}
			select {
			case <-changed:
			case <-c.closed:
				return
			}
		}
	}()
	return c, nil
}

func (h *Host) awaitHost(ctx context.Context, name string) (Assignment, error) {
	ctx, cancel := context.WithTimeout(ctx, streamWait)
	defer cancel()
	for {
		view, changed := h.cluster.View()
		if a, ok := view.lookup(name); ok {
			return a, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Assignment{}, fmt.Errorf("%s: %w", name, ErrNoHost)
		}
	}
}

// Listen returns the connections that members open to a connector on this member. Connector.Run calls
// it, and closes the listener before it returns.
func (h *Host) Listen(name string) *Listener {
	l := &Listener{name: name, accepted: make(chan net.Conn), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() {
		h.listeners.CompareAndDelete(name, l)
		close(l.closed)
	})
	h.listeners.Store(name, l)
	h.listening.Notify()
	return l
}

// Serve hands a connection from Dial to its listener, and blocks until it is closed.
func (h *Host) Serve(ctx context.Context, nc net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, streamWait)
	defer cancel()
	name, err := readName(nc)
	for err == nil {
		listening := h.listening.Changed()
		if l, ok := h.listeners.Load(name); ok {
			l.(*Listener).serve(nc)
			return
		}
		select {
		case <-listening:
		case <-ctx.Done():
			return
		}
	}
}

func readName(nc net.Conn) (string, error) {
	var size uint16
	if err := errors.Join(nc.SetReadDeadline(time.Now().Add(streamWait)), binary.Read(nc, binary.BigEndian, &size)); err != nil {
		return "", err
	}
	name, err := io.ReadAll(io.LimitReader(nc, int64(size)))
	return string(name), errors.Join(err, nc.SetReadDeadline(time.Time{}))
}

// Listener is the net.Listener of one run of a connector.
type Listener struct {
	name     string
	accepted chan net.Conn
	closed   chan struct{}
	close    func()
	conns    sync.Map // the open *streamConn, as keys
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.accepted:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return &net.UnixAddr{Net: "connector", Name: l.name} }

// Close stops accepting. It leaves accepted connections open.
func (l *Listener) Close() error {
	l.close()
	return nil
}

// Disconnect closes the accepted connections, and goes on accepting. It does not block.
func (l *Listener) Disconnect() {
	for c := range l.conns.Range {
		c.(*streamConn).signal()
	}
}

func (l *Listener) serve(nc net.Conn) {
	c := newStreamConn(nc)
	l.conns.Store(c, nil)
	defer l.conns.Delete(c)
	select {
	case l.accepted <- c:
		<-c.closed // the member port closes nc when this returns
	case <-l.closed:
	}
}

// streamConn is a connection that signals when it is closed.
type streamConn struct {
	net.Conn

	closed chan struct{}
	signal func() // closes closed, once
}

func newStreamConn(nc net.Conn) *streamConn {
	closed := make(chan struct{})
	return &streamConn{Conn: nc, closed: closed, signal: sync.OnceFunc(func() { close(closed) })}
}

func (c *streamConn) Close() error {
	defer c.signal()
	return c.Conn.Close()
}
