package resp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
)

const (
	// connTrimAfter is how long a connection keeps large buffers while idle.
	connTrimAfter = 5 * time.Second
	// connWritePiece is how many bytes a client must accept within one WriteTimeout. A slower
	// client is disconnected.
	connWritePiece = 64 << 10
	// connWriteSlack lets a write reuse the current deadline if at most 1/connWriteSlack of
	// WriteTimeout has elapsed.
	connWriteSlack = 128
	// connLingerTime and connLingerBytes limit the wait for a client to stop sending after a
	// protocol error. Closing immediately would reset the connection, and the client could lose the
	// error reply.
	connLingerTime  = 200 * time.Millisecond
	connLingerBytes = 256 << 10
)

var errReplies = errors.New("resp: the handler broke the order of replies")

// conn runs the I/O loop of one Session on one goroutine: it reads a batch of commands, passes it
// to the handler and writes the replies. See pushQueue for what is written between batches.
type conn struct {
	server  *Server
	net     net.Conn
	reader  *Reader
	session *Session

	// authBy is the deadline for an unauthenticated session to authenticate.
	authBy time.Time
	// writeBy is the current write deadline.
	writeBy time.Time
	// deadline is the reason for the current read deadline.
	deadline deadlineReason
	// readAhead holds the bytes that the client sent while a command was blocking.
	readAhead []byte
	// held is this connection's share of Stats.BufferBytes.
	held int64

	replyYield replyYield
	pushes     pushQueue
}

// deadlineReason says why a read deadline was set.
type deadlineReason uint8

const (
	noDeadline    deadlineReason = iota
	authDeadline                 // the session must authenticate by then
	stallDeadline                // a partial command must make progress by then
	trimDeadline                 // an idle connection releases its buffers then
	idleDeadline                 // an idle connection is closed then
)

func newConn(s *Server, id uint64, nc net.Conn) *conn {
	now := time.Now()
	c := &conn{server: s, net: nc, authBy: now.Add(s.config.AuthTimeout)}
	c.reader = NewReader(c, s.config.Limits)
	c.session = newSession(id, nc, NewWriter(connWriter{c}), s.config.Limits, now)
	c.session.watch, c.session.pushes = c.watch, &c.pushes
	c.pushes.init(c)
	c.session.authenticated = !s.config.RequireAuth
	c.reader.SetAuthenticated(c.session.authenticated)
	return c
}

// serve runs the connection until it ends.
func (c *conn) serve(ctx context.Context) {
	defer func() {
		// A panic caused by one client's input must not crash the member.
		if p := recover(); p != nil {
			c.server.stats.panics.Add(1)
			c.server.config.Logger.Error("connection ended by a panic", "client", c.session.ID(), "panic", p, "stack", string(debug.Stack()))
		}
	}()
	err := c.handshake(ctx)
	for err == nil {
		err = c.batch(ctx)
	}
	c.reportClose(err)
}

// handshake completes the TLS handshake within AuthTimeout, if the connection uses TLS.
func (c *conn) handshake(ctx context.Context) error {
	secure, ok := c.net.(interface {
		HandshakeContext(context.Context) error
	})
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.server.config.AuthTimeout)
	defer cancel()
	return secure.HandshakeContext(ctx)
}

// batch reads one batch of commands, calls the handler and writes the replies.
func (c *conn) batch(ctx context.Context) error {
	commands, err := c.reader.Next()
	if err != nil {
		return c.readFailed(err)
	}
	s := c.session
	wasAuthenticated := s.authenticated
	s.partial = c.reader.Partial()
	c.pushes.hold()
	s.Out.Begin()
	c.server.config.Handler.Serve(ctx, s, commands)
	made, complete := s.Out.Replies()
	c.server.stats.commands.Add(int64(made))
	c.replyYield.yield(&c.server.stats.batches)
	if complete && !s.closing {
		c.pushes.drain(s.Out)
	}
	if err := s.Out.Flush(); err != nil {
		return err
	}
	if s.closing {
		return io.EOF
	}
	if made != len(commands) || !complete {
		return fmt.Errorf("%w: %d commands, %d replies, the last complete: %t", errReplies, len(commands), made, complete)
	}
	if wasAuthenticated && !s.authenticated {
		c.authBy = time.Now().Add(c.server.config.AuthTimeout)
	}
	c.reader.SetAuthenticated(s.authenticated)
	c.pushes.release()
	return nil
}

// readFailed handles a read error. It returns nil if the connection should continue.
func (c *conn) readFailed(err error) error {
	if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
		return err
	}
	if c.server.draining.Load() {
		return io.EOF
	}
	switch c.deadline {
	case trimDeadline:
		c.reader.Trim()
		c.session.Out.Trim()
		return nil
	case authDeadline:
		c.server.stats.authTimeouts.Add(1)
	case stallDeadline:
		c.server.stats.stallTimeouts.Add(1)
	}
	return err
}

// Read reads from the client for the Reader.
func (c *conn) Read(b []byte) (int, error) {
	if len(c.readAhead) > 0 {
		n := copy(b, c.readAhead)
		c.readAhead = c.readAhead[n:]
		return n, nil
	}
	if err := c.setReadDeadline(); err != nil {
		return 0, err
	}
	c.account(int64(c.reader.Held() + c.session.Out.Held()))
	// Drain sets draining before it sets a deadline in the past. If setReadDeadline has just
	// overwritten that deadline, the flag is already visible here.
	if c.server.draining.Load() {
		return 0, io.EOF
	}
	n, err := c.net.Read(b)
	if n > 0 {
		c.server.stats.bytesIn.Add(int64(n))
	}
	return n, err
}

// setReadDeadline sets the read deadline for the connection's current state. The common case, an
// idle connection with small buffers, needs none.
func (c *conn) setReadDeadline() error {
	reason, at := c.nextDeadline()
	if reason == noDeadline && c.deadline == noDeadline {
		return nil
	}
	c.deadline = reason
	return c.net.SetReadDeadline(at)
}

// account updates this connection's share of Stats.BufferBytes.
func (c *conn) account(held int64) {
	if held != c.held {
		c.server.stats.bufferBytes.Add(held - c.held)
		c.held = held
	}
}

func (c *conn) nextDeadline() (deadlineReason, time.Time) {
	config := &c.server.config
	switch {
	case !c.session.authenticated:
		return authDeadline, c.authBy
	case c.reader.Partial():
		return stallDeadline, time.Now().Add(config.StallTimeout)
	case c.reader.Held() > protocol.ReaderMinBuffer || c.session.Out.Held() > protocol.WriterKeep:
		return trimDeadline, time.Now().Add(connTrimAfter)
	case config.IdleTimeout > 0 && !c.session.client.subscribed() && !c.session.client.monitoring:
		return idleDeadline, time.Now().Add(config.IdleTimeout)
	}
	return noDeadline, time.Time{}
}

// reportClose reports why the connection is closing. It replies to a protocol error if the client
// speaks RESP, and logs foreign protocols and handler bugs.
func (c *conn) reportClose(err error) {
	log := c.server.config.Logger
	fault, ok := errors.AsType[*ProtocolError](err)
	switch {
	case ok && fault.Kind == ForeignProtocol:
		c.server.stats.protocolErrors.Add(1)
		log.Warn("a client of another protocol was cut", "client", c.session.ID(), "remote", c.net.RemoteAddr(), "error", err)
	case ok:
		c.server.stats.protocolErrors.Add(1)
		c.pushes.hold()
		c.session.Out.Error(fault.Reply)
		if c.session.Out.Flush() == nil {
			c.linger()
		}
	case errors.Is(err, errReplies):
		log.Error("connection ended", "client", c.session.ID(), "error", err)
	}
}

// linger half-closes the connection and briefly discards further input.
func (c *conn) linger() {
	half, ok := c.net.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil || c.net.SetReadDeadline(time.Now().Add(connLingerTime)) != nil {
		return
	}
	// The copy is bounded by time and size, and its result does not matter.
	_, _ = io.CopyN(io.Discard, c.net, connLingerBytes)
}

// wake interrupts a blocked read, so that the connection notices that the server is draining. It is
// called from other goroutines.
func (c *conn) wake() {
	// This fails only on a closed connection, which needs no wakeup.
	_ = c.net.SetReadDeadline(time.Unix(1, 0))
}

// setWriteDeadline gives the next write a WriteTimeout. It keeps the current deadline if nearly all
// of that time remains, because moving a deadline costs as much as a command.
func (c *conn) setWriteDeadline() error {
	timeout := c.server.config.WriteTimeout
	if time.Until(c.writeBy) >= timeout-timeout/connWriteSlack {
		return nil
	}
	c.writeBy = time.Now().Add(timeout)
	return c.net.SetWriteDeadline(c.writeBy)
}

// connWriter writes to the client in chunks, each with its own timeout.
type connWriter struct{ *conn }

func (c connWriter) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		piece := b[done:min(len(b), done+connWritePiece)]
		if err := c.setWriteDeadline(); err != nil {
			return done, err
		}
		n, err := c.net.Write(piece)
		done += n
		c.server.stats.bytesOut.Add(int64(n))
		if err != nil {
			if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
				c.server.stats.slowReaders.Add(1)
			}
			return done, err
		}
	}
	return done, nil
}
