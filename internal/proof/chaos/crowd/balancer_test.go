//go:build proof

package crowd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/room"
)

const (
	// connections is how many a load balancer keeps to each worker for each kind of request.
	connections = 1536
	// retryPause follows a request that got no answer.
	retryPause = 100 * time.Millisecond
)

// The kinds of requests have connections of their own, so that none waits in the test behind another kind.
const (
	arriving = iota
	returning
	buying
	kinds
)

// balancer spreads requests over the workers, and leaves out one that is down. It shares the machine with them, so it
// speaks HTTP/1.1 on plain sockets.
type balancer struct {
	workers  []*backend
	requests atomic.Int64
}

type backend struct {
	addr  string
	down  atomic.Bool
	slots [kinds]chan struct{}
	idle  chan *connection
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

func newBalancer(addrs []string) *balancer {
	b := &balancer{}
	for _, addr := range addrs {
		w := &backend{addr: addr, idle: make(chan *connection, kinds*connections)}
		for kind := range w.slots {
			w.slots[kind] = make(chan struct{}, connections)
		}
		b.workers = append(b.workers, w)
	}
	return b
}

// answer is a response with its times. Its status is 0 if none came.
type answer struct {
	Refusal  string `json:"refusal"`
	Replaced string `json:"replaced"`
	Seat     int    `json:"seat"`

	status, worker int
	ticket         string
	retry          time.Duration
	sent, received time.Time
}

// ask sends GET /, or an order if there is a body.
func (b *balancer) ask(ctx context.Context, v *visitor, body string) answer {
	a := answer{worker: int(b.requests.Add(1)) % len(b.workers), retry: retryPause}
	if b.workers[a.worker].down.Load() {
		a.worker = (a.worker + 1 + v.id%(len(b.workers)-1)) % len(b.workers)
	}
	kind, head := returning, "GET / HTTP/1.1"
	if body != "" {
		kind, head = buying, fmt.Sprintf("POST /buy HTTP/1.1\r\nIdempotency-Key: %020d\r\nContent-Length: %d", v.id, len(body))
	} else if v.ticket == "" {
		kind = arriving
	}
	w := b.workers[a.worker]
	w.slots[kind] <- struct{}{}
	defer func() { <-w.slots[kind] }()
	a.sent = time.Now()
	response, text, err := w.exchange(ctx, fmt.Appendf(nil, "%s\r\nHost: shop\r\nX-Forwarded-For: 2001:db8:%x:%x::1\r\n%s: %s\r\n\r\n%s",
		head, v.id>>16, v.id&0xffff, room.Header, v.ticket, body))
	if err != nil || len(text) > 0 && json.Unmarshal(text, &a) != nil {
		return a
	}
	a.received, a.status, a.ticket = time.Now(), response.status, response.header.Get(room.Header)
	if seconds, err := strconv.Atoi(response.header.Get("Retry-After")); err == nil {
		a.retry = time.Duration(seconds) * time.Second
	}
	return a
}

type responseHead struct {
	status int
	header http.Header
}

func (w *backend) exchange(ctx context.Context, request []byte) (head responseHead, body []byte, err error) {
	c, err := w.connect(ctx)
	if err != nil {
		return head, nil, err
	}
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline) // the write fails too
	_, _ = c.Write(request)     // and so does the read
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		c.Close()
		return head, nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil || response.Close {
		c.Close()
	} else {
		w.idle <- c
	}
	return responseHead{response.StatusCode, response.Header}, body, err
}

func (w *backend) connect(ctx context.Context) (*connection, error) {
	select {
	case c := <-w.idle:
		return c, nil
	default:
	}
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, "tcp", w.addr)
	if err != nil {
		return nil, err
	}
	return &connection{c, bufio.NewReader(c)}, nil
}
