package live

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

const (
	// parkAfter is how long a reader waits for more input before it parks the connection in the
	// poller and ends its goroutine.
	parkAfter = 20 * time.Millisecond
	// closeWait is how long a client may take to answer a close message.
	closeWait = time.Second
)

// errParked ends the reader's goroutine but leaves the connection open.
var errParked = errors.New("live: the connection is parked")

// read is the reader's goroutine. It handles messages until the connection is parked or ends. In
// the second case it also tears the connection down.
func (c *socket) read() {
	r := readers.Get().(*bufio.Reader)
	r.Reset(c.nc)
	var err error
	for err == nil {
		var message []byte
		if message, err = c.next(r); err == nil {
			err = c.receive(message)
		}
	}
	r.Reset(nil)
	if readers.Put(r); !errors.Is(err, errParked) {
		c.end(c.closeErrorOf(err))
	}
}

// next reads one message of at most SocketLimits.FrameBytes, and handles any control frames that
// arrive meanwhile.
func (c *socket) next(r *bufio.Reader) ([]byte, error) {
	var message bytes.Buffer
	most := c.server.limits.FrameBytes
	for state := ws.StateServerSide; ; {
		if !state.Fragmented() && c.tryPark(r) {
			return nil, errParked
		}
		c.setReadDeadline(c.in.idleDeadline)
		h, err := ws.ReadHeader(r)
		if err == nil {
			err = ws.CheckHeader(h, state)
		}
		switch {
		case err != nil:
		case h.OpCode.IsControl():
			err = c.control(r, h)
		case h.OpCode == ws.OpBinary:
			err = closeErrorf(closeBadFrame, "%s is JSON in text messages", subprotocol)
		case h.Length > int64(most-message.Len()):
			err = closeErrorf(closeTooBig, "a message has at most %d bytes", most)
		case h.Fin:
			if err = readPayload(&message, r, h); err == nil && !utf8.Valid(message.Bytes()) {
				err = closeErrorf(closeNoUTF8, "a text message must be UTF-8")
			}
			return message.Bytes(), err
		default:
			state, err = state.Set(ws.StateFragmented), readPayload(&message, r, h)
		}
		if err != nil {
			return nil, err
		}
	}
}

// readPayload appends the unmasked payload of the frame with header h.
func readPayload(to *bytes.Buffer, r io.Reader, h ws.Header) error {
	begin := to.Len()
	_, err := io.CopyN(to, r, h.Length)
	ws.Cipher(to.Bytes()[begin:], h.Mask, 0)
	return err
}

// control handles a ping, pong or close frame. It returns io.EOF after a close frame.
func (c *socket) control(r io.Reader, h ws.Header) error {
	var payload bytes.Buffer
	if err := readPayload(&payload, r, h); err != nil {
		return err
	}
	switch {
	case h.OpCode == ws.OpPing:
		c.mu.Lock()
		c.mu.pong, c.mu.pinged = payload.Bytes(), true
		c.mu.Unlock()
		c.wakeWriter()
	case h.OpCode == ws.OpClose:
		code, reason := ws.ParseCloseFrameData(payload.Bytes())
		if payload.Len() > 0 && !maySend(code) {
			return closeErrorf(closeNoWebSocket, "%d is not a close code", code)
		}
		if !utf8.ValidString(reason) {
			return closeErrorf(closeNoUTF8, "a close reason must be UTF-8")
		}
		c.finish(&closeError{code: closeCode(code)})
		return io.EOF
	case c.in.helloDone: // pongs must not extend the deadline for hello
		c.extendIdleDeadline()
	}
	return nil
}

// maySend reports whether a close frame may carry a code: one that IANA has registered for that, or
// one of the range for libraries and applications.
func maySend(code ws.StatusCode) bool {
	return code >= 1000 && code <= 1003 || code >= 1007 && code <= 1014 || code >= 3000 && code <= 4999
}

// tryPark waits up to parkAfter for the next frame. If none arrives, it tries to park the
// connection and reports whether it did. The poller later resumes reading in a new goroutine.
func (c *socket) tryPark(r *bufio.Reader) bool {
	soon := time.Now().Add(parkAfter)
	if r.Buffered() > 0 || soon.After(c.in.idleDeadline) {
		return false
	}
	c.setReadDeadline(soon)
	if _, err := r.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.endBy.IsZero() {
		return false
	}
	c.mu.parked = c.server.poller.Rest(c.nc, c.in.idleDeadline, c.read)
	return c.mu.parked != 0
}

// setReadDeadline sets the read deadline, capped at endBy. The error is ignored: it means that the
// connection is closed, which the next read reports.
func (c *socket) setReadDeadline(until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.endBy.IsZero() && c.mu.endBy.Before(until) {
		until = c.mu.endBy
	}
	_ = c.nc.SetReadDeadline(until)
}

// extendIdleDeadline records that the client is alive.
func (c *socket) extendIdleDeadline() {
	c.in.idleDeadline = time.Now().Add(c.server.limits.Ping * 5 / 2)
}

// receive handles one message. Its errors are of type *closeError.
func (c *socket) receive(message []byte) error {
	if most := c.server.limits.FramesPerSecond; c.in.helloDone && !c.in.limiter.allow(most, time.Now()) {
		return closeErrorf(closeRate, "more than %d messages a second", most)
	}
	if c.isClosing() {
		return nil // only the client's close message is still of interest
	}
	f, err := parseClientFrame(message, c.server.config.Decode)
	switch {
	case err != nil:
	case c.in.helloDone:
		err = c.handle(f)
	case f.T == "hello":
		err = c.hello(f)
	default:
		err = closeErrorf(closeBadFrame, "%s before hello", f.T)
	}
	c.extendIdleDeadline()
	return err
}

// closeErrorOf maps a read error to the close frame to send. It returns nil if the client or the
// connection is gone.
func (c *socket) closeErrorOf(err error) *closeError {
	if b, ok := errors.AsType[*closeError](err); ok {
		return b
	}
	if _, ok := errors.AsType[ws.ProtocolError](err); ok || errors.Is(err, ws.ErrHeaderLengthMSB) {
		return closeErrorf(closeNoWebSocket, "%v", err)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && !c.in.helloDone && !c.isClosing() {
		return closeErrorf(closeNoHello, "no hello within %v", c.server.limits.Hello)
	}
	return nil
}

// end closes the connection. If b is not nil, the writer first sends it as the close frame.
// Releasing the connection slot is the last step for a socket, and Server.Close waits for it.
func (c *socket) end(b *closeError) {
	defer c.server.release(c)
	if c.in.logOut != nil {
		c.in.logOut()
	}
	if b != nil {
		c.server.config.CountRefusal()
		c.finish(b)
	}
	c.abandon()
	c.out.ended.Wait()
	// Drain the input first: closing with unread bytes could discard the close frame in transit.
	if b != nil && c.nc.SetReadDeadline(time.Now().Add(closeWait)) == nil {
		_, _ = io.Copy(io.Discard, c.nc)
	}
	_ = c.nc.Close()
	c.subs.Wait()
}

// rateLimiter is a token bucket for a client's messages. It refills continuously and allows a burst
// of one second's worth. The zero value is a full bucket.
type rateLimiter struct {
	used float64
	at   time.Time
}

func (a *rateLimiter) allow(perSecond int, now time.Time) bool {
	a.used, a.at = max(0, a.used-now.Sub(a.at).Seconds()*float64(perSecond)), now
	if a.used+1 > float64(perSecond) {
		return false
	}
	a.used++
	return true
}
