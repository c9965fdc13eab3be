package processingunit

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/processingunit/internal/jsonroute"
)

// The refusals of [Room.Spend], with the codes "ticket-spent" and "ticket-invalid".
var (
	ErrTicketSpent   = room.ErrSpent
	ErrTicketInvalid = room.ErrInvalid
)

// defaultPerAddress is enough for an office or a mobile carrier's gateway.
const defaultPerAddress = 300

var roomName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,32}$`)

// RoomOptions configure a [WaitingRoom]. All fields are optional. The operator can override Opens, PerMinute, Active,
// Stay and PerAddress while the unit runs.
type RoomOptions struct {
	// Routes are the patterns that the room guards, exactly as given to [Unit.HTTP] or [Method.Route]. The default is
	// all routes of the unit that no other room names.
	Routes []string
	// Login returns the user of a request, or "" for an anonymous visitor. A ticket is then good only with that login,
	// and while there is a queue or an Active limit, all of the login's requests without a ticket share one place.
	// It is called for every request, also of those who wait, so it should not use the grid. A [Refusal] is answered
	// with 401, and any other error with 503.
	Login func(*http.Request) (user string, err error)
	// Opens is the start of the sale. Nobody is admitted before it, and those who wait by then are shuffled.
	Opens time.Time
	// PerMinute limits the admissions in a minute. By default only the grid's load does.
	PerMinute int
	// Active limits the admitted visitors whose tickets are neither spent nor expired. By default there is no limit.
	// While others wait, a visitor who does not ask within 45 seconds of the turn loses it.
	Active int
	// Stay is how long a ticket admits, from the visitor's turn; default 10 minutes, from 1 second to 12 hours.
	Stay time.Duration
	// PerAddress is how many places in the queue the anonymous visitors of one address get from one process in an
	// hour; default 300. A login gets 5, one after the other.
	PerAddress int
	// TrustedProxies are the addresses and networks of all proxies before the unit, such as "10.0.0.0/8" and a CDN's. Only they
	// are believed when they name the address before their own. An empty list trusts nobody. The default, nil, trusts every private
	// address, which a visitor can abuse behind a load balancer that passes TCP through; the room logs a warning when it relies on that.
	TrustedProxies []string
	// AddressHeader is the header to which those proxies append, or which they overwrite; default "X-Forwarded-For". It may be
	// "Forwarded", or one with a single address, such as "CF-Connecting-IP".
	AddressHeader string
	// Page writes the HTML for a visitor who is not admitted, in place of a plain page in English. The status and the
	// header have been sent, and make the browser reload.
	Page func(w http.ResponseWriter, r *http.Request, p Place)
}

// Place is what a visitor of a [WaitingRoom] is told instead of being admitted.
type Place struct {
	// State is "waiting", "paused", "before-start" or "closed".
	State string
	// Position is 1 for the next to be admitted. It is 0 before the start, and for one who comes to a closed room.
	Position int64
	// Wait is an estimate, or 0 if there is none. Before the start it is the time until then.
	Wait time.Duration
	// Message is the text with which the room was closed.
	Message string
	// Replaced says why the ticket of this request was replaced by one at the end of the queue: "expired", "invalid"
	// or "other-login". It is empty otherwise.
	Replaced string
}

// Room is a waiting room that [WaitingRoom] has declared. Until the unit is deployed, its methods that take a
// transaction fail with grid.ErrInvalid.
type Room struct {
	name   string
	routes []string
	room   waitingRoom
}

// waitingRoom is a *room.Room. The interface keeps a Unit from reaching that type's instances of grid.Space, whose
// methods every importer would compile again.
type waitingRoom interface {
	Open(ctx context.Context, g *grid.Grid, log *slog.Logger) error
	Stop()
	Admit(w http.ResponseWriter, r *http.Request, replay room.Replay) bool
	Observe(handler http.Handler) http.Handler
	Spend(tx *grid.Tx, ticket string) error
	SetClosed(tx *grid.Tx, closed bool, message string) error
	WithoutTickets(request []byte) []byte
}

// WaitingRoom puts a queue before routes of the unit. It admits visitors in the order of their arrival, as fast as the
// grid's load allows. While there is no queue, a visitor is admitted at once. Otherwise the answer is 429 with
// Retry-After, as a page that reloads itself or as JSON, and the route is not run.
//
// The place is a signed ticket, in a cookie or the header Spacegrid-Ticket, which every instance of the unit accepts. So
// it outlasts reloads, updates and failovers, and those who wait cost the members nothing.
//
// WaitingRoom panics unless name has 1 to 32 letters, digits, hyphens and underscores, or if an option is invalid.
// Deployment fails if the unit lacks one of o.Routes, or if two rooms would guard one route.
func WaitingRoom(u *Unit, name string, o RoomOptions) *Room {
	c := room.Config{
		Unit: u.name, Name: name, Login: o.Login, Runs: cmp.Or(u.config.Runs, defaultRuns),
		Limits: room.Limits{
			Opens: o.Opens, PerMinute: int64(o.PerMinute), Active: int64(o.Active), Stay: cmp.Or(o.Stay, room.DefaultStay),
			PerAddress: int64(cmp.Or(o.PerAddress, defaultPerAddress)),
		},
	}
	if o.Page != nil {
		c.Page = func(w http.ResponseWriter, r *http.Request, p room.Place) { o.Page(w, r, Place(p)) }
	}
	var err error
	c.Proxies, err = room.ParseProxies(o.TrustedProxies, o.AddressHeader)
	if err := cmp.Or(err, c.Limits.Check()); err != nil {
		panic(fmt.Sprintf("processingunit: waiting room %q of unit %q: %v", name, u.name, err))
	}
	if !roomName.MatchString(name) || o.PerAddress < 0 {
		panic(fmt.Sprintf("processingunit: waiting room %q of unit %q: its name is not one word, or PerAddress is negative", name, u.name))
	}
	r := &Room{name: name, routes: slices.Clone(o.Routes), room: room.New(&c)}
	u.add("waiting room", name, func() {
		u.instance.rooms = append(u.instance.rooms, r)
		u.mu.rules = append(u.mu.rules, room.WorkerRules(u.name, name)...)
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			if err := r.checkRoutes(&u.instance); err != nil {
				return err
			}
			return r.room.Open(ctx, g, cmp.Or(u.config.Logger, engine.Host(g).Logger(), slog.New(slog.DiscardHandler)))
		})
	})
	u.OnStop(func(context.Context) { r.room.Stop() })
	return r
}

// Ticket returns the ticket of an admitted visitor, in a route that the room guards. Pass it to a method in a field of its
// request, for [Room.Spend]. A repeat with the same request id gets the first answer, also if it has another ticket.
func (r *Room) Ticket(request *http.Request) string { return request.Header.Get(room.Header) }

// Spend uses up a ticket if tx commits, so that one turn in the queue buys once. It returns [ErrTicketSpent] for a
// ticket that was used, and [ErrTicketInvalid] for one that is not admitted or has expired. The visitor may go on using the
// routes until the stay ends, and queues again by sending the header "Spacegrid-Ticket: new".
func (r *Room) Spend(tx *grid.Tx, ticket string) error { return r.room.Spend(tx, ticket) }

// Close ends the admissions if tx commits, as when all is sold. Visitors then get 410 with the message, which may have
// 1,024 bytes. Those who wait keep their places, and those who were admitted go on.
func (r *Room) Close(tx *grid.Tx, message string) error { return r.room.SetClosed(tx, true, message) }

// Open undoes [Room.Close] if tx commits, as when a seat has returned. It does not undo the operator's pause or close.
func (r *Room) Open(tx *grid.Tx) error { return r.room.SetClosed(tx, false, "") }

func (r *Room) checkRoutes(parts *instanceParts) error {
	for _, pattern := range r.routes {
		if !slices.ContainsFunc(parts.routes, func(rt route) bool { return rt.pattern == pattern }) {
			return fmt.Errorf("waiting room %q guards the route %q, which the unit does not have: write the pattern as it was added", r.name, pattern)
		}
	}
	for _, other := range parts.rooms {
		shared := slices.ContainsFunc(r.routes, func(pattern string) bool { return slices.Contains(other.routes, pattern) })
		if other != r && (shared || len(r.routes)+len(other.routes) == 0) {
			return fmt.Errorf("the waiting rooms %q and %q guard the same route: give each its own in RoomOptions.Routes", r.name, other.name)
		}
	}
	return nil
}

func (parts *instanceParts) withoutTickets(request []byte) []byte {
	for _, r := range parts.rooms {
		request = r.room.WithoutTickets(request)
	}
	return request
}

// guard puts the handlers of routes behind their rooms, and returns the checks for the process at which a request enters.
func guard(g *grid.Grid, parts *instanceParts, handlers map[string]http.Handler) map[string]httproute.Gate {
	gates := map[string]httproute.Gate{}
	for _, rt := range parts.routes {
		i := slices.IndexFunc(parts.rooms, func(r *Room) bool { return slices.Contains(r.routes, rt.pattern) })
		if i < 0 {
			i = slices.IndexFunc(parts.rooms, func(r *Room) bool { return len(r.routes) == 0 })
		}
		// A CORS preflight request has no cookies.
		if i < 0 || strings.HasPrefix(rt.pattern, http.MethodOptions) {
			continue
		}
		guarding, replay := parts.rooms[i].room, replayOf(g, rt.handler)
		handlers[rt.pattern] = guarding.Observe(handlers[rt.pattern])
		gates[rt.pattern] = func(w http.ResponseWriter, r *http.Request) bool { return guarding.Admit(w, r, replay) }
	}
	return gates
}

// replayOf returns nil unless a handler is a typed route. A plain one chooses its request ids itself.
func replayOf(g *grid.Grid, handler http.Handler) room.Replay {
	typed, ok := handler.(*jsonroute.Route)
	if !ok {
		return nil
	}
	return func(w http.ResponseWriter, r *http.Request) bool {
		return engine.Router(g).State().Level >= space.LevelIndexChecks && typed.Replay(w, r)
	}
}
