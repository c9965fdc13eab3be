//go:build proof

package crowd

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// connections is how many a load balancer keeps to each worker for those who wait.
	connections = 1024
	// retryPause follows a request that got no answer.
	retryPause = 100 * time.Millisecond
)

// balancer spreads requests over the workers, and leaves out one that does not answer.
type balancer struct {
	addrs           []string
	down            []atomic.Bool
	waiting, buying http.Transport
	requests        atomic.Int64
}

func newBalancer(addrs []string) *balancer {
	b := &balancer{addrs: addrs, down: make([]atomic.Bool, len(addrs))}
	for _, t := range []*http.Transport{&b.waiting, &b.buying} {
		t.MaxConnsPerHost, t.MaxIdleConnsPerHost, t.DisableCompression = connections, connections, true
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
func (b *balancer) ask(ctx context.Context, v *visitor, body string) (a answer) {
	a.worker = int(b.requests.Add(1)) % len(b.addrs)
	if b.down[a.worker].Load() {
		a.worker = (a.worker + 1 + v.id%(len(b.addrs)-1)) % len(b.addrs)
	}
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.addrs[a.worker]+"/", http.NoBody)
	transport := &b.waiting
	if body != "" {
		r, _ = http.NewRequestWithContext(ctx, http.MethodPost, "http://"+b.addrs[a.worker]+"/buy", strings.NewReader(body))
		r.Header.Set("Idempotency-Key", fmt.Sprintf("%020d", v.id))
		transport = &b.buying
	}
	r.Header.Set("X-Forwarded-For", fmt.Sprintf("2001:db8:%x:%x::1", v.id>>16, v.id&0xffff))
	r.Header.Set(room.Header, v.ticket)
	a.sent, a.retry = time.Now(), retryPause
	response, err := transport.RoundTrip(r)
	if err != nil {
		return a
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || len(text) > 0 && json.Unmarshal(text, &a) != nil {
		return a
	}
	a.received, a.status, a.ticket = time.Now(), response.StatusCode, response.Header.Get(room.Header)
	if seconds, err := strconv.Atoi(response.Header.Get("Retry-After")); err == nil {
		a.retry = time.Duration(seconds) * time.Second
	}
	return a
}

// visitor is one who waits as told, and buys at once when admitted. Only its own goroutine writes it.
type visitor struct {
	id     int
	ticket string
	number int64
	// placed is the answer with the first ticket, admitted the one that admits, and waits all that do not.
	placed, admitted answer
	waits            []answer
	bought           answer
	// faults counts what must not happen.
	faults map[string]int
}

// numberOf returns the number in a ticket. Without a shuffle it is also the position.
func numberOf(ticket string) int64 {
	b, _ := base64.RawURLEncoding.DecodeString(ticket)
	return int64(binary.BigEndian.Uint64(b[9:]))
}

// visit returns when the visitor has bought, or has been told that all is sold.
func (v *visitor) visit(ctx context.Context, b *balancer, soldOut <-chan struct{}) {
	for v.admitted.status == 0 && ctx.Err() == nil {
		a := b.ask(ctx, v, "")
		v.note(&a)
		if a.status == http.StatusGone {
			return
		} else if a.status == http.StatusOK {
			break
		}
		select {
		case <-time.After(a.retry):
		case <-soldOut: // all come back at once, instead of within half a minute
			soldOut = nil
		}
	}
	for ctx.Err() == nil {
		v.bought = b.ask(ctx, v, fmt.Sprintf(`{"show":"gala","buyer":%d}`, v.id))
		switch v.bought.status {
		case http.StatusOK:
			return
		case 0, http.StatusBadGateway, http.StatusGatewayTimeout: // its process was killed
		default:
			if v.bought.Refusal == "sold-out" {
				return
			}
			v.fault(fmt.Sprint("an admitted buyer got ", v.bought.status, " ", v.bought.Refusal))
			if v.bought.status != http.StatusServiceUnavailable {
				return
			}
		}
		backoff.Pause(ctx, v.bought.retry)
	}
}

func (v *visitor) note(a *answer) {
	switch {
	case a.ticket == "" && v.ticket != "" && a.status != 0:
		v.fault(fmt.Sprint("a visitor with a place got ", a.status, " ", a.Refusal))
		return
	case a.ticket == "":
		return
	case v.ticket == "":
		v.placed, v.number = *a, numberOf(a.ticket)
	case numberOf(a.ticket) != v.number || a.Replaced != "":
		v.fault("a visitor lost the place")
	}
	v.ticket = a.ticket
	if a.status == http.StatusOK {
		v.admitted = *a
	} else {
		v.waits = append(v.waits, answer{worker: a.worker, sent: a.sent})
	}
}

func (v *visitor) fault(what string) {
	if v.faults == nil {
		v.faults = map[string]int{}
	}
	v.faults[what]++
}
