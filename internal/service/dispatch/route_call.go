package dispatch

import "context"

// Routes are the HTTP routes of a unit. Package httproute implements them.
type Routes interface {
	// Bind is called once, before the unit takes calls. It returns the patterns of the routes.
	Bind(*Hosted) (patterns []string)
	// ServeForwarded runs a request that another process has received, and passes all but the last part of the
	// response to emit. The error says that the request is malformed.
	ServeForwarded(ctx context.Context, request []byte, emit func([]byte) error) (Reply, error)
}

// Exchange is an HTTP request and its response, in the process to which the client is connected.
type Exchange interface {
	Idempotent() bool
	// Serve runs the request in this process.
	Serve(ctx context.Context, body []byte)
	// AppendHead encodes the request for another process, and Emit takes the parts of that one's response.
	AppendHead([]byte) []byte
	Emit(part []byte) error
}

// RouteCall is a request for a route.
type RouteCall struct {
	Pattern  string
	ID       string  // the client's idempotency key, if any
	Pinned   bool    // it must run in this process
	Body     []byte  // nil if it is pinned
	Stream   *Stream // nil unless it asks for a stream, which is pinned
	Exchange Exchange
}

// Routes returns the unit's routes.
func (h *Hosted) Routes() Routes { return h.spec.Routes }

// Forwards reports whether this process may pass a request on to another.
func (h *Hosted) Forwards() bool { return h.d.cfg.Self != nil }

// Dispatch runs a request on one of the unit's instances, and blocks until it has ended.
func (h *Hosted) Dispatch(ctx context.Context, r RouteCall) Reply {
	id := "http:" + r.ID // apart from the ids of the grid's users
	if r.ID == "" {
		id = h.d.newID()
	}
	reply := h.d.dispatch(ctx, h.unit, &call{
		demand: demand{handler: routePrefix + r.Pattern, direct: true, pinned: r.Pinned},
		unit:   h.spec.Unit, id: id, body: r.Body, exchange: r.Exchange, emit: r.Exchange.Emit,
		stream: r.Stream, memberOnly: r.Pinned && h.Forwards(),
	})
	if reply.Status == statusDeclined {
		reply.Status = Unavailable
	}
	return reply
}

func (h *Hosted) serveForwarded(ctx context.Context, c *call) Reply {
	reply, err := h.spec.Routes.ServeForwarded(ctx, c.body, c.emit)
	if err != nil {
		return failure(statusInvalid, "malformed HTTP request: %v", err)
	}
	return reply
}
