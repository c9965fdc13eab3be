package surge

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

const (
	// replyBuffer is a connection's read buffer, and so the longest line of a reply.
	replyBuffer = 4 << 10
	// maxErrorText is how much of an HTTP error's body is kept.
	maxErrorText = 200
)

// errLastReply comes with a valid reply after which the server closes the connection.
var errLastReply = errors.New("surge: the server closes the connection")

// reply is the result of one request. Only a failure has a text.
type reply struct {
	outcome outcome
	text    string
}

// caller makes one request at a time. It is used by one goroutine at a time.
type caller interface {
	// ping makes a request without effect. It also prepares the caller, so that the next does not pay for a connection.
	ping(ctx context.Context, deadline time.Time) reply
	// call makes the request with the given id, and connects first if necessary.
	call(ctx context.Context, id int, deadline time.Time) reply
	connected() bool
	close()
}

// protocol is the client side of RESP or HTTP/1.1.
type protocol struct {
	// ping is a request without effect.
	ping string
	// read consumes one reply. After an error the connection is unusable.
	read func(*bufio.Reader) (reply, error)
}

var (
	respProtocol = protocol{ping: "*1\r\n$4\r\nPING\r\n", read: readRESP}
	httpProtocol = protocol{ping: "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", read: readHTTP}
)

// encoder returns the request with an id. It may append to buf.
type encoder func(buf []byte, id int) []byte

// socketCaller is a caller with its own TCP connection, which it closes when a request times out.
type socketCaller struct {
	addr     string
	protocol protocol
	encode   encoder

	conn net.Conn // nil while closed
	in   *bufio.Reader
	out  []byte
}

func (c *socketCaller) ping(ctx context.Context, deadline time.Time) reply {
	c.out = append(c.out[:0], c.protocol.ping...)
	return c.exchange(ctx, c.out, 1, deadline)
}

func (c *socketCaller) call(ctx context.Context, id int, deadline time.Time) reply {
	c.out = c.encode(c.out[:0], id)
	return c.exchange(ctx, c.out, 1, deadline)
}

// exchange sends a pipeline of n requests. It returns the last reply, or the first that is not a success.
func (c *socketCaller) exchange(ctx context.Context, requests []byte, n int, deadline time.Time) reply {
	var r reply
	err := c.send(ctx, requests, deadline)
	for ; err == nil && n > 0; n-- {
		if r, err = c.protocol.read(c.in); err == nil && r.outcome != succeeded && n > 1 {
			err = errLastReply // the remaining replies stay unread
		}
	}
	if err != nil {
		c.close()
	}
	switch {
	case err == nil || errors.Is(err, errLastReply):
		return r
	case errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded):
		return reply{outcome: timedOut}
	}
	return reply{outcome: failed, text: err.Error()}
}

func (c *socketCaller) send(ctx context.Context, requests []byte, deadline time.Time) error {
	if c.conn == nil {
		dialer := net.Dialer{Deadline: deadline, KeepAlive: -1}
		conn, err := dialer.DialContext(ctx, "tcp", c.addr)
		if err != nil {
			return err
		}
		if c.in == nil {
			c.in = bufio.NewReaderSize(nil, replyBuffer)
		}
		c.conn = conn
		c.in.Reset(conn)
	}
	if err := c.conn.SetDeadline(deadline); err != nil {
		return err
	}
	_, err := c.conn.Write(requests)
	return err
}

func (c *socketCaller) connected() bool { return c.conn != nil }

func (c *socketCaller) close() {
	if c.conn != nil {
		_ = c.conn.Close() // nothing is buffered
		c.conn = nil
	}
}

// err returns nil for a success.
func (r reply) err() error {
	switch r.outcome {
	case succeeded:
		return nil
	case refused:
		return errors.New("surge: the request was refused")
	case timedOut:
		return errors.New("surge: the request timed out")
	default:
		return fmt.Errorf("surge: the request failed: %s", r.text)
	}
}

// readRESP consumes one RESP2 reply, with the elements of its arrays.
func readRESP(in *bufio.Reader) (reply, error) {
	r := reply{outcome: succeeded}
	for pending := int64(1); pending > 0; pending-- {
		h, err := respclient.ReadHeader(in)
		if err != nil {
			return reply{}, err
		}
		switch h.Kind {
		case '+', ':':
		case '-':
			r = reply{outcome: refused}
			if !bytes.HasPrefix(h.Text, []byte("TRYAGAIN")) {
				r = reply{outcome: failed, text: string(h.Text)}
			}
		case '*':
			pending += int64(max(h.Size, 0))
		case '$':
			if err := respclient.SkipString(in, h.Size); err != nil {
				return reply{}, err
			}
		default:
			return reply{}, fmt.Errorf("surge: a reply of type %q is not RESP2", h.Kind)
		}
	}
	return r, nil
}

// appendPost appends an HTTP request with a JSON body.
func appendPost(buf []byte, path, body string) []byte {
	buf = append(append(buf, "POST "...), path...)
	buf = append(buf, " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: "...)
	buf = strconv.AppendInt(buf, int64(len(body)), 10)
	return append(append(buf, "\r\n\r\n"...), body...)
}

// httpHead is the status and the headers that matter here.
type httpHead struct {
	status                     int
	length                     int64
	chunked, retryAfter, close bool
}

// readHTTP consumes one response. A refusal is a 503 with Retry-After. A 207 is a failure: only some entries were written.
func readHTTP(in *bufio.Reader) (reply, error) {
	head, err := readHTTPHead(in)
	if err != nil {
		return reply{}, err
	}
	body := io.LimitReader(in, head.length)
	if head.chunked {
		body = httputil.NewChunkedReader(in)
	}
	var r reply
	switch {
	case head.status/100 == 2 && head.status != http.StatusMultiStatus:
		r.outcome = succeeded
	case head.status == http.StatusServiceUnavailable && head.retryAfter:
		r.outcome = refused
	default:
		text, err := io.ReadAll(io.LimitReader(body, maxErrorText))
		if err != nil {
			return reply{}, err
		}
		r = reply{outcome: failed, text: fmt.Sprintf("%d %s", head.status, bytes.TrimSpace(text))}
	}
	if _, err = io.Copy(io.Discard, body); err == nil && head.chunked {
		_, err = readLine(in) // ends the empty trailer
	}
	if err == nil && head.close {
		err = errLastReply
	}
	return r, err
}

func readHTTPHead(in *bufio.Reader) (httpHead, error) {
	var head httpHead
	line, err := readLine(in)
	if err != nil {
		return head, err
	}
	status, ok := bytes.CutPrefix(line, []byte("HTTP/1.1 "))
	if !ok || len(status) < 3 {
		return head, fmt.Errorf("surge: %.40q is not HTTP/1.1", line)
	}
	for head.status, err = strconv.Atoi(string(status[:3])); err == nil; {
		if line, err = readLine(in); len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(": "))
		switch {
		case bytes.EqualFold(name, []byte("Content-Length")):
			head.length, err = strconv.ParseInt(string(value), 10, 64)
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			head.chunked = true
		case bytes.EqualFold(name, []byte("Retry-After")):
			head.retryAfter = true
		case bytes.EqualFold(name, []byte("Connection")):
			head.close = bytes.EqualFold(value, []byte("close"))
		}
	}
	return head, err
}

// readLine returns a line without its end. It is valid until the next read.
func readLine(in *bufio.Reader) ([]byte, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}
