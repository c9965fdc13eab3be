package jsonroute

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/entry/schema"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// anyCode stands for the refusals of a function or a login that declares none.
const anyCode = ""

// The codes of refusals that the grid adds to those of a method, and that a waiting room's tickets do.
var (
	methodCodes = []string{"id-reused", rejected.CodeUndone}
	ticketCodes = []string{"ticket-spent", "ticket-invalid"}
)

// Describe returns the route for an OpenAPI document. guarded says that a waiting room is before it.
func (rt *Route) Describe(guarded bool) catalog.Route {
	c := &rt.config
	d := catalog.Route{
		Method: rt.pattern.method, Path: rt.pattern.path, Name: c.Name, Wildcards: rt.pattern.wildcards, Strict: c.Strict,
		Summary: fmt.Sprintf("Call the service %s of unit %s.", c.Name, c.Unit),
		Request: gocodec.PlainSchema(rt.request, false), Response: gocodec.PlainSchema(rt.response, true), Errors: rt.errorCodes(guarded),
		Headers: []catalog.Header{{Name: keyHeader, Description: "The id of the request, which the service can pass on to a method."}},
	}
	if c.Method {
		d.Summary = fmt.Sprintf("Call the method %s of unit %s, as one transaction.", c.Name, c.Unit)
		d.Headers[0].Description = "Of all requests with the same key one takes effect, and the others get its answer. Use a new UUID for each, and the same for its repeats."
	}
	if c.Method && !rt.hasLogin && d.Request.Root.Kind == schema.Struct { // a login may fill in the routing key
		fields := d.Request.Structs[d.Request.Root.Struct].Fields
		for i := range fields {
			fields[i].Required = fields[i].Name == rt.keyField
		}
	}
	if guarded {
		d.Headers = append(d.Headers, catalog.Header{Name: "Spacegrid-Ticket", Description: "The ticket of the waiting room, for a client that keeps no cookies."})
	}
	for _, code := range c.Refusals {
		d.Declared = append(d.Declared, errcode.WithoutPrefix(code))
	}
	return d
}

// errorCodes returns the codes with which the route may answer, by status.
func (rt *Route) errorCodes(guarded bool) map[int][]string {
	codes := map[int][]string{}
	add := func(status int, more ...string) {
		for _, code := range more {
			if !errcode.IsOwn(code) && !slices.Contains(codes[status], code) {
				codes[status] = append(codes[status], code)
			}
		}
	}
	add(http.StatusBadRequest, "malformed")
	if method := rt.pattern.method; method == http.MethodGet || method == http.MethodHead {
		add(http.StatusRequestURITooLong, "too-large")
	} else {
		add(http.StatusForbidden, "cross-origin")
		add(http.StatusRequestEntityTooLarge, "too-large")
		add(http.StatusUnsupportedMediaType, "not-json")
	}
	add(http.StatusInternalServerError, "internal")
	add(http.StatusBadGateway, "indeterminate")
	add(http.StatusServiceUnavailable, "unavailable")
	add(http.StatusGatewayTimeout, "indeterminate")

	add(http.StatusUnprocessableEntity, rt.config.Refusals...)
	add(http.StatusUnprocessableEntity, "invalid-value", "refused")
	add(http.StatusUnprocessableEntity, methodCodes...) // a service may pass them on
	for _, o := range outcomes {
		add(o.status, o.code)
	}
	if guarded {
		add(http.StatusUnprocessableEntity, ticketCodes...)
		add(http.StatusGone, "closed")
		add(http.StatusTooManyRequests, "waiting", "too-many-tickets", "ticket-overused")
	}
	// Clients take the first schema that fits, so the open one comes last.
	if rt.config.Refusals == nil {
		add(http.StatusUnprocessableEntity, anyCode)
	}
	if rt.hasLogin || guarded {
		add(http.StatusUnauthorized, rt.config.LoginRefusals...)
		if add(http.StatusUnauthorized, "unauthorized"); rt.config.LoginRefusals == nil {
			add(http.StatusUnauthorized, anyCode)
		}
	}
	return codes
}

// checkDeclared warns once if a refusal is missing from a declaration, since generated clients cannot decode it.
func (rt *Route) checkDeclared(ctx context.Context, p *problem) {
	declared := rt.config.Refusals
	if p.status == http.StatusUnauthorized {
		declared = rt.config.LoginRefusals
	}
	if declared == nil || slices.Contains(declared, p.Refusal) || slices.Contains(methodCodes, p.Refusal) || slices.Contains(ticketCodes, p.Refusal) {
		return
	}
	if task := hosting.TaskOf(ctx); task != nil {
		task.WarnOnce(hosting.Topic{Space: "\x00refusals"}, "a route has answered with a refusal that is not declared, which generated clients do not know",
			"refusal", p.Refusal, "status", p.status, "hint", "add it to the Refusals of "+rt.config.Name)
	}
}
