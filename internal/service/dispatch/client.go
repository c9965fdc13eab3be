package dispatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// probeEvery is how often a client with requests checks whether a member that has failed is back.
const probeEvery = time.Second

// memberPicker takes the members in turn. It skips one that has failed until a probe has reached it, like
// a circuit breaker, so that no call is risked on a member that hangs. The zero value is ready.
type memberPicker struct {
	answered sync.Map // by address: the *wire.Conn that has answered a ping

	mu   sync.Mutex
	turn int
	down map[string]time.Time // by address: when it may be probed
}

// next returns the member whose turn it is, and those that are due for a probe. If all are down, it
// takes them in turn anyway. members must not be empty.
func (p *memberPicker) next(members []Address) (addr string, probe []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range members {
		p.turn++
		addr = members[p.turn%len(members)].Addr
		due, down := p.down[addr]
		if !down {
			return addr, probe
		}
		if now := time.Now(); now.After(due) {
			p.down[addr], probe = now.Add(probeEvery), append(probe, addr)
		}
	}
	p.turn++
	return members[p.turn%len(members)].Addr, probe
}

func (p *memberPicker) record(addr string, r Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r.Status {
	case statusDeclined, statusLost:
		if p.down == nil {
			p.down = map[string]time.Time{}
		}
		p.down[addr] = time.Now().Add(probeEvery)
	case OK:
		delete(p.down, addr)
	}
}

// askAny sends a client's request to one member after another, until one takes it. An idempotent request
// is also resent if its member fails.
func (d *Dispatcher) askAny(ctx context.Context, idempotent bool, request func() []byte) Reply {
	r, lost := failure(statusDeclined, "no member is known"), 0
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		members := d.cfg.Members()
		for range members {
			addr, probe := d.members.next(members)
			d.probe(probe)
			r = d.ask(ctx, addr, request())
			d.members.record(addr, r)
			switch {
			case r.Status == statusDeclined:
			case r.Status == statusLost && idempotent && lost+1 < maxLost:
				lost++
			case r.Status == Unavailable && lost > 0:
				return failure(Indeterminate, "a member failed during the call, and then %s", r.Body)
			default:
				return r
			}
		}
		if !backoff.Pause(ctx, wait) {
			break
		}
		if d.ctx.Err() != nil || errors.Is(d.cfg.Refresh(ctx), d.cfg.Errors.Closed) {
			r.Status = statusClosed
			break
		}
	}
	if lost > 0 {
		return failure(Indeterminate, "a member failed during the call, and no other took it")
	}
	return r
}

func (d *Dispatcher) probe(addrs []string) {
	for _, addr := range addrs {
		d.mu.Lock()
		d.start(func() {
			ctx, cancel := context.WithTimeout(d.ctx, censusTimeout)
			defer cancel()
			d.members.record(addr, d.ask(ctx, addr, encodeJSON(kindCensus, []string{})))
		})
		d.mu.Unlock()
	}
}

// ask sends one request to a member. It pings a new connection first, because a member that is starting
// accepts connections and closes them, which would leave the request's outcome unknown.
func (d *Dispatcher) ask(ctx context.Context, addr string, request []byte) Reply {
	conn, err := d.cfg.Pool.Connect(ctx, addr)
	if err != nil {
		return replyOf(err)
	}
	if answered, _ := d.members.answered.Load(addr); answered != conn {
		if err := conn.Ping(ctx); err != nil {
			return replyOf(err)
		}
		d.members.answered.Store(addr, conn)
	}
	return roundTrip(ctx, conn, d.cfg.Kind, request)
}
