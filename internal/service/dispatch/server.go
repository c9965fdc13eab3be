package dispatch

import (
	"context"
	"encoding/json"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Answer answers a request that has come to this member over a connection. In a secured grid ctx names
// the user, unless the sender is a member. send is nil, or passes on the parts that precede the reply.
func (d *Dispatcher) Answer(ctx context.Context, request []byte, send func([]byte) error) []byte {
	return d.answer(ctx, request, send, nil).encode()
}

// answer is Answer, and also answers the requests on a worker's session s.
func (d *Dispatcher) answer(ctx context.Context, request []byte, send func([]byte) error, s *session) Reply {
	who := access.From(ctx)
	if err := who.Ended(); err != nil {
		return replyOf(err)
	}
	parent, request := cutTrace(request)
	if len(request) == 0 {
		return failure(statusInvalid, "the request is empty")
	}
	k, body := request[0], request[1:]
	if k >= kindForward && k != kindHandlers && k != kindKey && who != nil {
		return replyOf(who.Check(access.Need{For: "request of a member"}))
	}
	if k == kindCall && s == nil && d.cfg.Self != nil {
		if err := d.cfg.Self.Superseded(); err != nil {
			return failure(statusDeclined, "%v", err)
		}
	}
	switch {
	case k == kindForward, k == kindCall && s == nil:
		return d.answerCall(ctx, parent, k, body, send)
	case k == kindPoll:
		return answerJSON(body, func(q pollRequest) Reply { return replyJSON(d.answerPoll(ctx, q, s)) })
	case k == kindStopHere && s != nil:
		return d.stopSelf()
	case k == kindHandlersHere:
		return replyJSON(d.handlersHere(ctx))
	case s != nil:
	case (k == kindHandlers || k == kindStop) && len(d.cfg.Members()) == 0:
		return failure(statusDeclined, "this member does not know the other members yet")
	case k == kindHandlers:
		return d.gatherHandlers(ctx)
	case k == kindKey:
		return answerJSON(body, func(q keyRequest) Reply { return d.answerKey(ctx, q) })
	case k == kindCensus:
		return answerJSON(body, func(units []string) Reply { return d.census(who, units) })
	case k == kindLoads:
		return d.gatherLoads(ctx)
	case k == kindReport:
		return replyJSON(d.report())
	case k == kindStop:
		return d.stopAnywhere(ctx, string(body))
	case k == kindStopHere:
		return d.stopAttached(ctx, string(body))
	}
	return failure(statusInvalid, "unknown request %d about services (is the other side newer?)", k)
}

func (d *Dispatcher) answerCall(ctx context.Context, parent trace.SpanContext, k kind, body []byte, send func([]byte) error) Reply {
	c, sender, timeout, err := parseCall(body)
	if err != nil {
		return failure(statusInvalid, "malformed call: %v", err)
	}
	ctx = c.carrier.With(ctx, parent, d.cfg.TracerProvider())
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	if c.forwarded = k == kindForward; c.forwarded && strings.HasPrefix(c.handler, routePrefix) {
		if send == nil {
			return failure(statusInvalid, "a route needs a stream")
		}
		c.emit = func(part []byte) error { return send(Reply{Status: statusPart, Body: part}.encode()) }
	}
	d.mu.Lock()
	u, closing := d.units[c.unit], d.closing
	if c.forwarded && u != nil {
		u.senders[sender]++
		defer func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			if u.senders[sender]--; u.senders[sender] == 0 {
				delete(u.senders, sender)
			}
		}()
	}
	d.mu.Unlock()
	switch {
	case closing:
		return failure(statusDeclined, "the process is stopping, so the call was not run")
	case !c.forwarded:
		return d.admit(ctx, c)
	case u == nil:
		return failure(statusDeclined, "no such unit")
	}
	return d.dispatch(ctx, u, c)
}

// Requests other than calls are rare, and are encoded as JSON so that fields can be added.

func encodeJSON[T any](k kind, v T) []byte { return append([]byte{k}, replyJSON(v).Body...) }

func replyJSON[T any](v T) Reply {
	b, err := json.Marshal(v)
	if err != nil {
		return failure(statusInvalid, "%v", err)
	}
	return Reply{Body: b}
}

func answerJSON[T any](body []byte, answer func(T) Reply) Reply {
	var q T
	if err := json.Unmarshal(body, &q); err != nil {
		return failure(statusInvalid, "malformed request: %v", err)
	}
	return answer(q)
}
