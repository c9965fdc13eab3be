package resp

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
)

// connReadAhead limits the bytes that are read from a client while one of its commands blocks. If
// the client sends more, its disconnect is not detected during the wait.
const connReadAhead = 4 << 10

// watch implements Session.Waiting. Pushes are written while the handler blocks, unless it is in the
// middle of a reply.
func (c *conn) watch(ctx context.Context) (context.Context, func()) {
	ctx, done := c.watchDisconnect(ctx)
	s := c.session
	if protocol.InReply(s.Out) || s.Out.Flush() != nil {
		return ctx, done
	}
	c.pushes.release()
	return ctx, func() {
		done()
		if c.pushes.hold(); s.afterWait != nil {
			s.afterWait()
		}
	}
}

// watchDisconnect detects a disconnect while a handler blocks. It reads from the client in the background,
// and cancels the returned context if the client disconnects or the server drains. The bytes that
// it reads are kept for the Reader.
func (c *conn) watchDisconnect(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	// Any reason but noDeadline makes the next Read replace or clear the deadline.
	c.deadline = trimDeadline
	if err := c.net.SetReadDeadline(time.Time{}); err != nil || c.server.draining.Load() {
		cancel()
		return ctx, cancel
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buf := make([]byte, connReadAhead-len(c.readAhead)); len(buf) > 0; {
			n, err := c.net.Read(buf)
			c.server.stats.bytesIn.Add(int64(n))
			c.readAhead, buf = append(c.readAhead, buf[:n]...), buf[n:]
			if err != nil {
				if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() || c.server.draining.Load() {
					cancel()
				}
				return
			}
		}
	}()
	return ctx, func() {
		// Interrupt the read. This fails only on a closed connection, whose read has ended anyway.
		_ = c.net.SetReadDeadline(time.Unix(1, 0))
		<-done
		cancel()
	}
}
