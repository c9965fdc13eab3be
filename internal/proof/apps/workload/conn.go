package workload

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// bodyMax bounds a response.
	bodyMax = 1 << 20
	// retryPause is the wait before a request is repeated whose outcome was transient or unknown.
	retryPause = 10 * time.Millisecond
)

var errMalformed = errors.New("the response is malformed")

// Conn sends the requests of a session over one keep-alive connection. It writes and parses HTTP/1.1 itself, because it
// shares the cores with what it measures, and net/http's client costs about as much as a server. It is used by one goroutine.
type Conn struct {
	// Answered counts the requests with a final response, and Refused those of them with another status than 200. Retries
	// counts the responses after which a request was repeated.
	Answered, Refused, Retries int64
	// CheckID makes Do send the next write that succeeds again. It must get the same response, so an implementation that
	// ignores request ids cannot pass.
	CheckID bool
	// Server, if set, returns the address for each later connection. A request whose connection fails is then repeated.
	Server func() string

	session Session
	addr    string
	conn    net.Conn
	in      *bufio.Reader
	closing bool        // the server has said that it closes conn
	unwatch func() bool // stops closing conn at the end of Do's context; nil until conn is used
	keys    *rand.Rand
	request Request
	out     Text
	body    []byte
}

// Dial connects. Connections with different seeds draw different request ids.
func Dial(ctx context.Context, addr string, s Session, seed uint64) (*Conn, error) {
	c := &Conn{session: s, addr: addr, keys: rand.New(rand.NewPCG(seed, 0))}
	if err := c.dial(ctx); err != nil {
		return nil, fmt.Errorf("workload: %w", err)
	}
	return c, nil
}

func (c *Conn) dial(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.addr)
	if err == nil {
		c.conn, c.in, c.closing, c.unwatch = conn, bufio.NewReader(conn), false, nil
	}
	return err
}

// Do sends the session's next request, and repeats it with the same id until its outcome is known. A response that the
// application may not give is an error. Every call must have the same context, whose end closes the connection.
func (c *Conn) Do(ctx context.Context) error {
	r := &c.request
	r.Target, r.User, r.Body = r.Target[:0], r.User[:0], r.Body[:0]
	if err := c.session.Next(r); err != nil {
		return err
	}
	c.encode()
	status, err := c.send(ctx)
	if err != nil {
		return err
	}
	if !c.session.Answered(status, c.body) {
		return fmt.Errorf("workload: %s %s of %s has the unexpected response %d %s", r.Target, r.Body, r.User, status, c.body)
	}
	c.Answered++
	if status != http.StatusOK {
		c.Refused++
	} else if c.CheckID && len(r.Body) > 0 {
		return c.repeat(ctx)
	}
	return nil
}

func (c *Conn) encode() {
	r := &c.request
	c.out = c.out[:0]
	if len(r.Body) == 0 {
		c.out.Add("GET ")
	} else {
		c.out.Add("POST ")
	}
	c.out = append(c.out, r.Target...)
	c.out.Add(" HTTP/1.1\r\nHost: localhost\r\nFrom: ")
	c.out = append(c.out, r.User...)
	if len(r.Body) > 0 {
		var key [16]byte // as random as the UUID that a page would send
		binary.BigEndian.PutUint64(key[:], c.keys.Uint64())
		binary.BigEndian.PutUint64(key[8:], c.keys.Uint64())
		c.out = hex.AppendEncode(*c.out.Add("\r\nIdempotency-Key: "), key[:])
		c.out.Add("\r\nContent-Type: application/json\r\nContent-Length: ").Int(int64(len(r.Body)))
	}
	c.out = append(*c.out.Add("\r\n\r\n"), r.Body...)
}

// send writes the encoded request until it has a final status.
func (c *Conn) send(ctx context.Context) (status int, err error) {
	for {
		if err = c.write(ctx); err == nil {
			status, err = c.receive()
		}
		switch {
		case err != nil && (c.Server == nil || ctx.Err() != nil):
			return 0, fmt.Errorf("workload: %s: %w", c.request.Target, err)
		case err != nil:
			c.closing = true
		case status != http.StatusBadGateway && status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout:
			return status, nil
		}
		c.Retries++
		if !backoff.Pause(ctx, retryPause) {
			return 0, fmt.Errorf("workload: %s still has the response %d %s", c.request.Target, status, c.body)
		}
	}
}

// write sends the encoded request. It connects again if the server has asked for that, as a member does every 30 seconds.
func (c *Conn) write(ctx context.Context) error {
	if c.closing {
		_ = c.Close() // the server is done with it
		if c.Server != nil {
			c.addr = c.Server()
		}
		if err := c.dial(ctx); err != nil {
			return err
		}
	}
	if conn := c.conn; c.unwatch == nil {
		c.unwatch = context.AfterFunc(ctx, func() { _ = conn.Close() }) // the request in progress reports it
	}
	_, err := c.conn.Write(c.out)
	return err
}

// receive reads a response, and leaves its body in c.body.
func (c *Conn) receive() (status int, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return 0, err
	}
	code, ok := bytes.CutPrefix(line, []byte("HTTP/1.1 "))
	if status, err = strconv.Atoi(string(code[:min(3, len(code))])); !ok || err != nil {
		return 0, errMalformed
	}
	length := -1
	for len(line) > len("\r\n") {
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return 0, err
		}
		c.closing = c.closing || string(line) == "Connection: close\r\n"
		if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			if length, err = strconv.Atoi(string(bytes.TrimSpace(value))); err != nil || length < 0 || length > bodyMax {
				return 0, errMalformed
			}
		}
	}
	if length < 0 { // net/http sends a long body in chunks
		if c.body, err = io.ReadAll(io.LimitReader(httputil.NewChunkedReader(c.in), bodyMax)); err == nil {
			_, err = c.in.Discard(len("\r\n"))
		}
		return status, err
	}
	c.body = slices.Grow(c.body[:0], length)[:length]
	_, err = io.ReadFull(c.in, c.body)
	return status, err
}

func (c *Conn) repeat(ctx context.Context) error {
	c.CheckID = false
	first := bytes.Clone(c.body)
	status, err := c.send(ctx)
	if err == nil && !bytes.Equal(first, c.body) {
		err = fmt.Errorf("workload: %s had the response %s, and its repetition has %d %s", c.request.Target, first, status, c.body)
	}
	return err
}

// Close ends the connection.
func (c *Conn) Close() error {
	if c.unwatch != nil {
		c.unwatch()
	}
	return c.conn.Close()
}
