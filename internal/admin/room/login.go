package room

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// loginLookups is how often in a minute one process looks up the place of a login. That is enough for two devices which
	// keep no cookies and are near the front.
	loginLookups = 120
	// claimLease is how long the other requests of a login wait for a process that has died while it drew the number.
	claimLease = roundTimeout / 2
	// maxClaimPoll is the longest pause between two looks at a claim.
	maxClaimPoll = 500 * time.Millisecond
	// noPosition keeps an entry out of the ranges that a step counts.
	noPosition = -1
)

// errClaimed says that another request of the login is drawing its number, or has just done so.
var errClaimed = errors.New("another request of the login is drawing its number")

// loginPlace finds or draws the one place of a login. The place is an entry in the room's ticket space. A request claims that
// entry with a conditional write before it draws, so that concurrent requests leave no unused numbers in the queue.
type loginPlace struct {
	*visit
	key string
	// drawn is set once this request has a number of its own, which it then never draws again.
	drawn *placed
}

// placeOfLogin returns the place of the visitor's login. drawn is nil unless the request has drawn a number already.
func (v *visit) placeOfLogin(s *snapshot, drawn *placed) (*placed, error) {
	if wait := v.room.loginLookups.take(v.user); wait > 0 {
		return nil, &tooManyPlacesError{wait}
	}
	// A client that leaves must not leave its claim behind.
	ctx, cancel := roundContext(context.Background())
	defer cancel()
	l := loginPlace{visit: v, key: fmt.Sprintf("login/%x/%x", s.progress.ID, v.user), drawn: drawn}
	for pause := drawEvery; ; pause = min(2*pause, maxClaimPoll) {
		p, err := l.attempt(ctx, s)
		if !errors.Is(err, errClaimed) || !backoff.Pause(ctx, pause) {
			return p, err
		}
	}
}

func (l *loginPlace) attempt(ctx context.Context, s *snapshot) (*placed, error) {
	stored, version, err := l.store.tickets.ReadVersion(ctx, l.key)
	switch {
	case errors.Is(err, grid.ErrNotFound):
		return l.replace(ctx, grid.IfAbsent())
	case err != nil:
		return nil, err
	case stored.Number == nil:
		return nil, errClaimed
	}
	p := &placed{ticket{room: s.progress.ID, number: *stored.Number, user: l.user}, s}
	if p.ticket.number >= s.progress.Drawn { // it is newer than what this process knows of the room
		next, _, err := l.room.awaitRound(ctx, 0)
		if err != nil {
			return nil, err
		}
		p.room = next.after
	}
	if over, err := l.isOver(ctx, p); err != nil || !over {
		return p, err
	}
	return l.replace(ctx, grid.IfVersion(version))
}

// isOver reports whether a place has expired, lapsed, been spent or been given up.
func (l *loginPlace) isOver(ctx context.Context, p *placed) (bool, error) {
	standing, position, err := l.judge(p.room, &p.ticket)
	if err != nil || standing != isAdmitted {
		return standing == hasExpired, err
	}
	if t := (turn{p.ticket.room, position}); t != l.givenUp {
		return l.store.hasEntry(ctx, t.spentKey())
	}
	return true, nil
}

// replace gives the login a new place, if its entry is unchanged.
func (l *loginPlace) replace(ctx context.Context, unchanged grid.WriteOption) (*placed, error) {
	if l.drawn == nil {
		claim, err := l.write(ctx, nil, claimLease, unchanged)
		if err != nil {
			return nil, err
		}
		unchanged = grid.IfVersion(claim)
		if l.drawn, err = l.drawNumber(ctx, true); err != nil {
			_, _ = l.store.tickets.Take(ctx, l.key, unchanged) // otherwise its lease ends the claim
			return nil, err
		}
	}
	_, err := l.write(ctx, &l.drawn.ticket.number, cookieAge, unchanged)
	return l.drawn, err
}

func (l *loginPlace) write(ctx context.Context, number *int64, lease time.Duration, unchanged grid.WriteOption) (grid.Version, error) {
	version, err := l.store.tickets.Write(ctx, ticketEntry{Key: l.key, Position: noPosition, Number: number}, unchanged, grid.WithLease(lease))
	if errors.Is(err, grid.ErrExists) || errors.Is(err, grid.ErrConflict) || errors.Is(err, grid.ErrNotFound) {
		err = errClaimed
	}
	return version, err
}
