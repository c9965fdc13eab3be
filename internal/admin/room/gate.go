package room

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/dispatch/httproute"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// Header carries the ticket of a client without cookies. Behind the room, it has that of the admitted visitor.
const Header = "Spacegrid-Ticket"

const (
	// askForNew, in Header, gives up an admission for a new place.
	askForNew = "new"
	// placesPerUser is how many places in the queue one login gets in an hour.
	placesPerUser = 5
	// minLookups is the least number of lookups for an unknown request id that an address or a login gets in an hour.
	minLookups = 100
	// lookupsPerPlace is that number for a visitor who holds a place, and repeats the request until it is admitted.
	lookupsPerPlace = 3
	// spareLookups is how many a process makes in a second for those who have used up their own. So only a flood keeps a repeat
	// from its answer.
	spareLookups = 100
	// While others wait, one ticket is good for requestsPerTicket in each ticketPeriod, so that it cannot admit a crowd.
	requestsPerTicket = 500
	ticketPeriod      = 10 * time.Second
	// staleAfter is the age from which a request waits for the room to be read again, for at most freshWait.
	staleAfter = 4 * tick
	freshWait  = 500 * time.Millisecond
)

// visit is one request on its way through the room.
type visit struct {
	room  *Room
	store *store
	w     http.ResponseWriter
	r     *http.Request
	user  uint64
	// replaced is as in Place.
	replaced string
	// embedded says that the visitor's cookie is, or will be, the one with embeddedSuffix.
	embedded bool
	// givenUp is the admission in the cookie of a request that asks for a new place.
	givenUp turn
}

// Replay answers a repeated request with its recorded outcome, and reports whether it has. It never runs the request.
type Replay func(http.ResponseWriter, *http.Request) bool

// Admit reports whether a request may go on to its route. If not, it has answered it. It blocks while a number is drawn.
// replay is nil for a route that keeps no outcomes.
func (r *Room) Admit(w http.ResponseWriter, req *http.Request, replay Replay) bool {
	v := &visit{room: r, store: r.store.Load(), w: w, r: req, embedded: isEmbedded(req)}
	if !v.login() {
		return false
	}
	s := r.current(req.Context())
	t, held, err := v.presented(s)
	if err != nil {
		v.refuse(hosting.RoomUnavailable, http.StatusServiceUnavailable, "Your ticket cannot be checked just now. Please try again.", time.Second)
		return false
	}
	mayRepeat := replay != nil && v.hasKey()
	if !held {
		// A buyer may have lost the ticket with the response.
		if mayRepeat && v.mustQueue(s) {
			if replayWithin(r.byAddress.Load().lookups, v.client(), v, replay) {
				return false
			}
			mayRepeat = false
		}
		p := v.draw(s)
		if p == nil {
			return false
		}
		t, s = p.ticket, p.room
	}
	standing, position := s.judge(&t)
	if standing != isAdmitted {
		// That buyer may also have reloaded a page since, and got a new place, or have met a queue that has only just formed.
		// "Closed" is a final answer, so it has lookups of its own.
		lookups := r.placeLookups
		if s.settings.phase(&s.progress, v.store.g.Wall()) == Closed {
			lookups = r.closedLookups
		}
		if mayRepeat && replayWithin(lookups, position, v, replay) {
			return false
		}
		v.answerPlace(s, &t, position)
		return false
	}
	if s.progress.waiting() > 0 {
		if wait := r.byTicket.take(position); wait > 0 {
			v.refuse(hosting.RoomTicketOverused, http.StatusTooManyRequests, "This ticket has made too many requests. It is meant for one visitor.", wait)
			return false
		}
	}
	fresh := !t.admitted
	t.admitted, t.number = true, position
	text := v.store.secret.sign(&t)
	req.Header.Set(Header, text)
	if fresh {
		v.give(&t, text)
		if s.progress.Lapse.covers(position) {
			r.collections.add(turn{t.room, position})
		}
	}
	v.count(hosting.RoomAdmitted)
	return true
}

// current returns the state of the room. An idle process reads it first. One that cannot reach the grid goes by what it knows.
func (r *Room) current(ctx context.Context) *snapshot {
	r.starting.Do(r.start)
	now := time.Since(r.epoch)
	idle := now-time.Duration(r.lastRequest.Swap(int64(now))) >= idleAfter-tick
	if idle {
		r.woken.Store(int64(now))
	}
	s, left := r.snapshot.Load(), time.Duration(r.woken.Load())+freshWait-now
	if left <= 0 || !idle && time.Since(s.read) < staleAfter {
		return s
	}
	next, _, _ := r.rounds.join(0) // only a visitor can be one too many
	select {
	case <-next.done:
	case <-time.After(left):
	case <-ctx.Done():
	}
	return r.snapshot.Load()
}

// login identifies the visitor, or answers the request.
func (v *visit) login() bool {
	if v.room.config.Login == nil {
		return true
	}
	user, err := callLogin(v.room.config.Login, v.r)
	if refusal, refused := errors.AsType[*grid.HandlerError](err); refused && refusal.Code != "" && !errcode.IsOwn(refusal.Code) {
		v.refuseAs(hosting.RoomUnauthorized, refusal.Code, http.StatusUnauthorized, err.Error(), 0)
	} else if refused {
		v.refuse(hosting.RoomUnauthorized, http.StatusUnauthorized, "The login was refused.", 0)
	} else if err != nil {
		if second := int64(time.Since(v.room.epoch).Seconds()); v.room.loginLogged.Swap(second) != second {
			v.room.log.Error("the login of a waiting room has failed", "error", err)
		}
		v.keepTurn()
		v.refuse(hosting.RoomUnavailable, http.StatusServiceUnavailable, "The login cannot be checked just now. Your place is kept.", time.Second)
	}
	v.user = v.store.secret.userID(user)
	return err == nil
}

func callLogin(login func(*http.Request) (string, error), r *http.Request) (user string, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	return login(r)
}

// presented returns the valid ticket of the request, if it has one. Otherwise it notes what is wrong with the one that it has.
func (v *visit) presented(s *snapshot) (_ ticket, held bool, _ error) {
	offers, wantsNew := []offer{{v.r.Header.Get(Header), v.embedded}}, v.r.Header.Get(Header) == askForNew
	if offers[0].text == "" || wantsNew {
		offers = v.cookies()
	}
	for _, o := range offers {
		v.embedded = o.embedded
		t, signed := v.store.secret.verify(o.text)
		if !signed || t.room != s.progress.ID {
			v.replaced = "invalid"
			continue
		} else if t.user != 0 && t.user != v.user {
			v.replaced = "other-login"
			continue
		}
		switch standing, position, err := v.judge(s, &t); {
		case err != nil:
			return ticket{}, false, err
		case standing == hasExpired:
			v.replaced = "expired"
		case wantsNew && t.admitted:
			v.givenUp = turn{t.room, position}
			return ticket{}, false, nil
		default:
			v.replaced = ""
			return t, true, nil
		}
	}
	return ticket{}, false, nil
}

// mustQueue reports whether a new visitor may have to wait.
func (v *visit) mustQueue(s *snapshot) bool {
	return s.settings.phase(&s.progress, v.store.g.Wall()) != Open || s.progress.Drawn+v.room.rounds.pending() >= s.progress.Serving ||
		s.settings.limits().Active > 0
}

func (v *visit) hasKey() bool {
	return v.r.Header.Get("Idempotency-Key") != "" && v.r.Method != http.MethodGet && v.r.Method != http.MethodHead
}

// client identifies the visitor's login, or else the address.
func (v *visit) client() (id [16]byte) {
	if v.user == 0 {
		return v.address()
	}
	binary.BigEndian.PutUint64(id[:], v.user)
	return id
}

// replayWithin answers a repeat with its first answer. Each lookup is a request to a member, so those that find nothing
// count against a limit.
func replayWithin[Client comparable](limit *limiter[Client], client Client, v *visit, replay Replay) bool {
	own := limit.take(client) == 0
	if !own && v.room.spareLookups.take(struct{}{}) > 0 {
		return false
	}

	// The first attempt had a ticket, and any ticket counts as the same. This one admits nobody.
	presented := v.r.Header[Header]
	defer func() { v.r.Header[Header] = presented }()
	v.r.Header.Set(Header, v.store.secret.sign(&ticket{}))
	if !replay(v.w, v.r) {
		return false
	}
	if own {
		limit.refund(client)
	}
	v.count(hosting.RoomRepeated)
	return true
}

// address returns the visitor's, and warns once if that rests on a header from a proxy that nobody has named.
func (v *visit) address() [16]byte {
	proxies := &v.room.config.Proxies
	address, forwarded := proxies.clientAddress(v.r)
	if forwarded && !proxies.named {
		v.room.proxyLogged.Do(func() {
			v.room.log.Warn("the waiting room believes a visitor's address from a header, which the visitor can forge unless the proxy appends to it;"+
				" name your proxies in RoomOptions.TrustedProxies, or give an empty list", "proxy", v.r.RemoteAddr)
		})
	}
	return address
}

func (v *visit) answerPlace(s *snapshot, t *ticket, position int64) {
	place, retry := s.place(position, v.store.g.Wall(), rand.Float64()) //nolint:gosec // only spreads requests
	place.Replaced = v.replaced
	text := v.store.secret.sign(t)
	v.give(t, text)
	v.answer(&place, text, retry)
}

// Observe wraps the handler of a guarded route in the process that runs it, which may be another than that of Admit. The
// calls of an admitted visitor wait for a busy grid instead of being refused, and their delay slows the admissions.
func (r *Room) Observe(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		t, signed := r.store.Load().secret.verify(req.Header.Get(Header))
		if signed && t.admitted && !httproute.AsksForStream(req) {
			defer r.running.Add(-1)
			writes := req.Method != http.MethodGet && req.Method != http.MethodHead
			saturated := r.running.Add(1) >= int64(r.config.Runs)
			r.meter.observeRequest(writes && t.number >= r.current(req.Context()).progress.Rate.From, saturated)
			// In place, so that the caller sees a form that the handler parses.
			*req = *req.WithContext(context.WithValue(admission.WithoutShedding(req.Context()), meterKey{}, &r.meter))
		}
		handler.ServeHTTP(w, req)
	})
}
