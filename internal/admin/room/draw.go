package room

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// tooManyPlacesError is the error of a visitor whose address or login has reached its limit.
type tooManyPlacesError struct{ wait time.Duration }

func (*tooManyPlacesError) Error() string { return "too many places were taken" }

// placed is a ticket, with a state of the room that knows its number.
type placed struct {
	ticket ticket
	room   *snapshot
}

// addressLimits are the token buckets that depend on Limits.PerAddress. A change of that limit replaces them, because a bucket
// that is empty would take an hour to fill up to a higher limit.
type addressLimits struct {
	perHour int64
	places  *limiter[[16]byte]
	lookups *limiter[[16]byte] // by address, or by login
}

// followPerAddress applies the operator's limit, or else that of this process's program.
func (r *Room) followPerAddress(s *settings) {
	n := r.config.Limits.PerAddress
	if s.Set.PerAddress != nil {
		n = max(*s.Set.PerAddress, 1)
	}
	if now := r.byAddress.Load(); now == nil || now.perHour != n {
		r.byAddress.Store(&addressLimits{n, newLimiter[[16]byte](n, time.Hour), newLimiter[[16]byte](max(n, minLookups), time.Hour)})
	}
}

// draw returns a place for a visitor without a ticket. If it cannot, it answers the request and returns nil.
func (v *visit) draw(s *snapshot) *placed {
	if s.settings.phase(&s.progress, v.store.g.Wall()) == Closed {
		v.answer(&Place{State: string(Closed), Message: s.settings.closure().Message, Replaced: v.replaced}, "", maxRetry)
		return nil
	}
	p, err := v.findPlace(s)
	if err == nil {
		return p
	}
	if limit, reached := errors.AsType[*tooManyPlacesError](err); reached {
		text := fmt.Sprintf("This address or login has taken too many places in the queue. Keep the cookie or the header %s between requests.", Header)
		v.refuse(hosting.RoomTooManyTickets, http.StatusTooManyRequests, text, limit.wait)
	} else if v.r.Context().Err() == nil {
		v.refuse(hosting.RoomUnavailable, http.StatusServiceUnavailable, "The queue cannot be joined just now. Please try again.", time.Second)
	}
	return nil
}

// findPlace limits visitors only while they may have to wait. Clients without cookies draw with every request, which harms
// nobody otherwise.
func (v *visit) findPlace(s *snapshot) (*placed, error) {
	queued, onePlace := v.mustQueue(s), v.user != 0 && hasLevel(v.store.g)
	if queued && onePlace {
		return v.placeOfLogin(s, nil)
	}
	p, err := v.drawNumber(v.r.Context(), queued)
	if err != nil || !onePlace {
		return p, err
	}
	if standing, _ := p.room.judge(&p.ticket); standing == mustWait { // a queue has just formed
		return v.placeOfLogin(p.room, p)
	}
	return p, nil
}

// drawNumber draws the next number. If limited, that counts against the visitor's login or address.
func (v *visit) drawNumber(ctx context.Context, limited bool) (*placed, error) {
	refund := func() {}
	if limited {
		var wait time.Duration
		if wait, refund = v.takePlace(); wait > 0 {
			return nil, &tooManyPlacesError{wait}
		}
	}
	next, index, err := v.room.awaitRound(ctx, 1)
	if err != nil {
		if !errors.Is(err, context.Canceled) { // the number of a client that has left is drawn all the same
			refund()
		}
		return nil, err
	}
	return &placed{ticket{room: next.after.progress.ID, number: next.first + index, user: v.user}, next.after}, nil
}

// takePlace counts a place against the visitor's login, or else the address.
func (v *visit) takePlace() (wait time.Duration, refund func()) {
	if v.user != 0 {
		return v.room.byUser.take(v.user), func() { v.room.byUser.refund(v.user) }
	}
	address, places := v.address(), v.room.byAddress.Load().places
	if wait = places.take(address); wait > 0 {
		v.room.meter.observeRefusal(netip.AddrFrom16(address).Unmap())
	}
	return wait, func() { places.refund(address) }
}

// awaitRound adds visitors, who may be none, to the next round, and blocks until that has ended. index is that of the first.
func (r *Room) awaitRound(ctx context.Context, visitors int64) (_ *round, index int64, _ error) {
	next, index, err := r.rounds.join(visitors)
	if err != nil {
		return nil, 0, err
	}
	select {
	case <-next.done:
		return next, index, next.err
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	case <-time.After(roundTimeout): // the round before may have taken as long
		return nil, 0, grid.ErrUnavailable
	case <-r.ended:
		return nil, 0, grid.ErrClosed
	}
}
