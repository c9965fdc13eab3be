package web

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// headerTimeout is how long the client waits for the response, in milliseconds.
const headerTimeout = "Spacegrid-Timeout-Ms"

// admissionClasses has the operations that pass admission control. The others inspect or operate the grid, stream, or
// end or extend work that others wait for.
var admissionClasses = map[string]admission.Class{
	"read": admission.Read, "read_match": admission.Read, "query": admission.Read, "aggregate": admission.Read, "explain": admission.Read,
	"write": admission.Write, "change": admission.Write, "change_match": admission.Write, "take": admission.Write,
	"take_match": admission.Write, "claim": admission.Write, "lock": admission.Write, "allow": admission.Write,
	"publish": admission.Write, "invoke": admission.Call,
}

type (
	connKey   struct{}
	ticketKey struct{}
)

// withConn is http.Server.ConnContext.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, nc)
}

// gaveUp returns when the client of a request has closed its connection after waiting, or zero. Package http notices
// that only once the body has been read.
func gaveUp(ctx context.Context) time.Time {
	nc, _ := ctx.Value(connKey{}).(net.Conn)
	return tcp.HangupOf(nc).After(admission.MinPatience)
}

// serveAdmitted serves a request once the member's gate has admitted it. began is when the request was read.
func (s *Server) serveAdmitted(rt *route, w http.ResponseWriter, r *http.Request, began time.Time) error {
	class, applies := admissionClasses[rt.op]
	if !applies || s.monitor == nil {
		return s.serveRoute(rt, w, r)
	}
	deadline, err := deadlineOf(r, began)
	if err != nil {
		return err
	}
	gate := s.monitor.Admission
	ticket, ok := gate.TryEnter(1)
	if !ok {
		if ticket, err = enter(gate, r, class, deadline); err != nil {
			return err
		}
	}
	if rt.stream {
		r = r.WithContext(context.WithValue(r.Context(), ticketKey{}, &ticket))
	}
	defer func() {
		held := ticket.Held()
		ticket.Release()
		switch now := time.Now(); {
		case !held:
		case !deadline.IsZero() && now.After(deadline):
			gate.GaveUp(deadline)
		case now.Sub(began) >= admission.MinPatience:
			if at := gaveUp(r.Context()); !at.IsZero() {
				gate.GaveUp(at)
			}
		}
	}()
	return s.serveRoute(rt, w, r)
}

// deadlineOf returns when the client stops waiting, or zero if it does not say.
func deadlineOf(r *http.Request, began time.Time) (time.Time, error) {
	text := r.Header.Get(headerTimeout)
	if text == "" {
		return time.Time{}, nil
	}
	ms, err := strconv.ParseUint(text, 10, 31)
	if err != nil || ms == 0 {
		return time.Time{}, invalid(headerTimeout+" is no positive number of milliseconds", "write "+headerTimeout+": 500, or leave it out")
	}
	return began.Add(time.Duration(ms) * time.Millisecond), nil
}

func enter(gate *admission.Gate, r *http.Request, class admission.Class, deadline time.Time) (admission.Ticket, error) {
	ctx, client := r.Context(), admission.Host(r.RemoteAddr)
	if who := access.From(ctx); who != nil {
		client = who.User()
	}
	nc, _ := ctx.Value(connKey{}).(net.Conn)
	age := tcp.HangupOf(nc).Silence
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-age))
		defer cancel()
	}
	return gate.Enter(ctx, &admission.Request{
		Client: client, Class: class, Age: age, Bytes: int(max(0, r.ContentLength)), GaveUp: func() time.Time { return gaveUp(r.Context()) },
	})
}

// releaseTicket frees the slot of a request that is about to wait for as long as its client wants.
func releaseTicket(ctx context.Context) {
	if ticket, ok := ctx.Value(ticketKey{}).(*admission.Ticket); ok {
		ticket.Release()
	}
}
