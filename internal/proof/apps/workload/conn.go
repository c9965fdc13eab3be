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

	session  Session
	conn     net.Conn
	in       *bufio.Reader
	keys     *rand.Rand
	request  Request
	out      Text
	body     []byte
	repeated bool // a request has been sent twice, to check its id
}

// Dial connects. Connections with different seeds draw different request ids.
func Dial(ctx context.Context, addr string, s Session, seed uint64) (*Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("workload: %w", err)
	}
	return &Conn{session: s, conn: conn, in: bufio.NewReader(conn), keys: rand.New(rand.NewPCG(seed, 0))}, nil
}

// SetDeadline bounds all further requests.
func (c *Conn) SetDeadline(t time.Time) error { return c.conn.SetDeadline(t) }

// Do sends the session's next request, and repeats it with the same id until its outcome is known. A response that the
// application may not give is an error. The first write that succeeds is sent again and must get the same response, so an
// implementation that ignores request ids cannot pass.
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
	} else if !c.repeated && len(r.Body) > 0 {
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
		if _, err = c.conn.Write(c.out); err == nil {
			status, err = c.receive()
		}
		if err != nil {
			return 0, fmt.Errorf("workload: %s: %w", c.request.Target, err)
		}
		if status != http.StatusBadGateway && status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout {
			return status, nil
		}
		c.Retries++
		if !backoff.Pause(ctx, retryPause) {
			return 0, fmt.Errorf("workload: %s still has the response %d %s", c.request.Target, status, c.body)
		}
	}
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
	c.repeated = true
	first := bytes.Clone(c.body)
	status, err := c.send(ctx)
	if err == nil && !bytes.Equal(first, c.body) {
		err = fmt.Errorf("workload: %s had the response %s, and its repetition has %d %s", c.request.Target, first, status, c.body)
	}
	return err
}

// Close ends the connection. It may be called during Do, which then fails.
func (c *Conn) Close() error { return c.conn.Close() }
