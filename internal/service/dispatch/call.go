package dispatch

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// MaxIDBytes limits a request id. It leaves room for a service to derive longer ones for CallOnce.
	MaxIDBytes = 1024
	// MaxBodyBytes limits the request of a service, and the body of an HTTP request that is forwarded.
	MaxBodyBytes = space.MaxValueBytes
	// MaxNameBytes limits the names of units and services.
	MaxNameBytes = 128

	maxFrame = 24 << 20
)

// The prefixes of handler names. They keep a caller of services from reaching a route.
const (
	servicePrefix = "service "
	routePrefix   = "route "
	methodPrefix  = "method "
)

// kind is the first byte of a request. The numbers are part of the protocol.
type kind = byte

const (
	// From a client to a member.
	kindCall   kind = 1
	kindCensus kind = 2 // how many workers the member has
	kindLoads  kind = 3
	kindStop   kind = 4
	// From a member to another member or to its worker.
	kindForward  kind = 5
	kindPoll     kind = 6
	kindReport   kind = 7
	kindStopHere kind = 8
	// kindTraced precedes a kindCall or a kindForward: see trace.go.
	kindTraced kind = 9
	// From a client to a member: see handlers.go. Older members answer these three as unknown.
	kindHandlers kind = 10
	kindKey      kind = 11
	// kindHandlersHere goes from a member to another member or to its worker.
	kindHandlersHere kind = 12
)

// Status says what became of a request. The numbers are part of the protocol.
type Status uint8

// The outcomes that a handler can report.
const (
	OK            Status = 0
	Refused       Status = 1 // the handler returned an error
	Unavailable   Status = 2 // safe to retry later
	Indeterminate Status = 3 // it may have had effects

	statusDeclined Status = 4 // not begun; another instance may take it
	statusLost     Status = 5 // its instance failed, perhaps after beginning it
	statusUnknown  Status = 6
	statusInvalid  Status = 7
	statusNotFound Status = 8
	statusLogin    Status = 9
	statusDenied   Status = 10
	statusClosed   Status = 11
	statusPart     Status = 12 // a part of an HTTP response; more follows
)

// Reply is the outcome of a request.
type Reply struct {
	Status Status
	Code   string // of a refusal
	Body   []byte // the response, or the text of an error
}

func failure(s Status, format string, args ...any) Reply {
	return Reply{Status: s, Body: fmt.Appendf(nil, format, args...)}
}

// replyOf converts the error of a permission check or a connection attempt. Nothing has been done.
func replyOf(err error) Reply {
	switch {
	case errors.Is(err, access.ErrLogin):
		return failure(statusLogin, "%v", err)
	case errors.Is(err, access.ErrDenied):
		return failure(statusDenied, "%v", err)
	}
	return failure(statusDeclined, "%v", err)
}

func (r Reply) encode() []byte {
	b := append(make([]byte, 0, 8+len(r.Code)+len(r.Body)), byte(r.Status))
	return append(wire.AppendString(b, r.Code), r.Body...)
}

func parseReply(b []byte) Reply {
	p := wire.NewParser(b)
	r := Reply{Status: Status(p.Byte()), Code: p.String(maxFrame), Body: p.Rest()}
	if err := p.End(); err != nil {
		return failure(Indeterminate, "the reply is damaged: %v", err)
	}
	return r
}

// call is one call of a service or a route.
type call struct {
	demand
	unit, id string
	body     []byte
	exchange Exchange // of a route, where its request entered
	stream   *Stream  // of a request that may stay open
	// memberOnly marks a request that has entered at a member, and that no worker can take from it.
	memberOnly bool
	// emit passes on a part of a route's response, and emitted says that it has. It is nil for a service.
	emit    func([]byte) error
	emitted bool
	carrier tracing.Carrier // the context of a call that has arrived with a trace
	trace   *tracing.Call
}

// encode returns the call as a request that carries the time left until the deadline of ctx, and its
// trace if the receiver understands traces.
func (c *call) encode(ctx context.Context, k kind, sender string, traces bool) []byte {
	var timeout time.Duration
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), 1)
	}
	b := make([]byte, 0, 160+len(c.body))
	if traces {
		b = appendTrace(ctx, b)
	}
	b = append(b, k)
	for _, s := range [...]string{sender, c.unit, c.handler, c.id} {
		b = wire.AppendString(b, s)
	}
	b = binary.AppendUvarint(b, uint64(timeout))
	if c.exchange != nil {
		b = c.exchange.AppendHead(b)
	}
	return append(b, c.body...)
}

func parseCall(b []byte) (c *call, sender string, timeout time.Duration, err error) {
	p := wire.NewParser(b)
	c, sender = new(call), p.String(maxFrame)
	c.unit, c.handler, c.id = p.String(MaxNameBytes), p.String(maxFrame), p.String(2*MaxIDBytes)
	timeout, c.body = time.Duration(p.Uvarint()), p.Rest()
	return c, sender, timeout, p.End()
}

// callError is an error with its own text that matches some sentinels.
type callError struct {
	text  string
	kinds []error
}

func (e *callError) Error() string   { return "grid: " + e.text }
func (e *callError) Unwrap() []error { return e.kinds }

// errorOf returns the error that a caller gets for a reply.
func (d *Dispatcher) errorOf(r Reply) error {
	if r.Status == OK {
		return nil
	}
	errs, text := &d.cfg.Errors, string(r.Body)
	switch r.Status {
	case Refused:
		return errs.Refusal(r.Code, text)
	case Unavailable, statusDeclined:
		if r.Code == CodeUnavailable || r.Code == CodeLoading {
			return errs.Refusal(r.Code, text)
		}
		return &callError{text + " (it is safe to retry after a pause)", []error{errs.Unavailable}}
	case statusUnknown: // without services, a call without a key was invalid
		return &callError{text, []error{errs.UnknownHandler, space.ErrInvalid}}
	case statusInvalid:
		return &space.Error{Code: space.CodeInvalid, Detail: text}
	case statusNotFound:
		return &space.Error{Code: space.CodeNotFound, Detail: text}
	case statusLogin:
		return &access.Error{Kind: access.ErrLogin, Reason: text}
	case statusDenied:
		return &access.Error{Kind: access.ErrDenied, Reason: text}
	case statusClosed:
		return errs.Closed
	}
	err := &callError{text + " (the call may have taken effect)", []error{errs.Indeterminate}}
	if r.Code != "" {
		err.kinds = append(err.kinds, errs.Refusal(r.Code, err.text))
	}
	return err
}

type idempotentKey struct{}

// WithIdempotent marks the context of a call that a client may resend if its member fails. Members
// know by themselves which services are idempotent.
func WithIdempotent(ctx context.Context) context.Context {
	return context.WithValue(ctx, idempotentKey{}, true)
}

// runContext is the context of one run of a service or a route.
type runContext struct {
	context.Context
	d     *Dispatcher
	id    string
	wrote atomic.Bool // to an eventual space, since the last wait for a second copy

	carrier tracing.Carrier
}

type runKey struct{}

func (r *runContext) Value(key any) any {
	if key == (runKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// RequestID returns the id of the call that ctx belongs to, or "".
func RequestID(ctx context.Context) string {
	if r, ok := ctx.Value(runKey{}).(*runContext); ok {
		return r.id
	}
	return ""
}

// NoteWrite records that the call of ctx, if there is one, has written to an eventual space.
func NoteWrite(ctx context.Context) {
	if r, ok := ctx.Value(runKey{}).(*runContext); ok {
		r.wrote.Store(true)
	}
}

// copyTimeout bounds the wait for a second copy, so that a process that is cut off still answers.
const copyTimeout = 100 * time.Millisecond

// AwaitCopies blocks until another process has the eventual writes of the call of ctx, for at most
// 100 ms. Call it before any part of the response is sent.
func AwaitCopies(ctx context.Context) {
	if r, ok := ctx.Value(runKey{}).(*runContext); ok && r.wrote.Swap(false) {
		ctx, cancel := context.WithTimeout(r.d.ctx, copyTimeout)
		defer cancel()
		r.d.cfg.AwaitCopies(ctx)
	}
}
