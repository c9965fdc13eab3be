package room

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// The refusals of Spend.
var (
	ErrSpent   error = &grid.HandlerError{Code: "ticket-spent", Message: "this ticket has been used: queue again for another purchase"}
	ErrInvalid error = &grid.HandlerError{Code: "ticket-invalid", Message: "the request has no ticket that the waiting room admits, or its time is over"}
)

var errNotDeployed = fmt.Errorf("%w: the unit of the waiting room is not deployed", grid.ErrInvalid)

// Config describes a room.
type Config struct {
	Unit, Name string
	Limits     Limits
	// Login and Page may be nil. They are as in processingunit.RoomOptions.
	Login   func(*http.Request) (user string, err error)
	Page    func(w http.ResponseWriter, r *http.Request, p Place)
	Proxies Proxies
	// Runs is how many requests the process runs at a time.
	Runs int
}

// Room is one process's part of a waiting room. It is safe for concurrent use.
type Room struct {
	config Config
	cookie string
	log    *slog.Logger

	// Only the loop replaces these, once it runs.
	store     atomic.Pointer[store]
	snapshot  atomic.Pointer[snapshot]
	byAddress atomic.Pointer[addressLimits]

	rounds      rounds
	meter       meter
	collections collections
	epoch       time.Time
	lastRequest atomic.Int64 // since epoch
	woken       atomic.Int64 // the first request after an idle time, since epoch
	running     atomic.Int64 // requests of admitted visitors
	loginLogged atomic.Int64 // the last failure of Login that was logged, in seconds since epoch
	proxyLogged sync.Once

	byUser       *limiter[uint64]
	loginLookups *limiter[uint64]
	// closedLookups is placeLookups in a closed room.
	closedLookups *limiter[int64]
	spareLookups  *limiter[struct{}]
	byTicket      *limiter[int64]
	placeLookups  *limiter[int64] // by position

	// The first request starts the loop, so that a deployment which fails leaves no goroutine.
	starting sync.Once
	stop     context.CancelFunc
	ended    chan struct{}
}

// New returns a room that does nothing until Open.
func New(c *Config) *Room {
	return &Room{
		config: *c, cookie: cookieName(c.Unit, c.Name), epoch: time.Now().Add(-idleAfter), ended: make(chan struct{}),
		rounds: rounds{wake: make(chan struct{}, 1)}, meter: meter{best: map[string]bestTime{}},
		byUser: newLimiter[uint64](placesPerUser, time.Hour), loginLookups: newLimiter[uint64](loginLookups, time.Minute),
		byTicket: newLimiter[int64](requestsPerTicket, ticketPeriod), placeLookups: newLimiter[int64](lookupsPerPlace, time.Hour),
		closedLookups: newLimiter[int64](lookupsPerPlace, time.Hour), spareLookups: newLimiter[struct{}](spareLookups, time.Second),
	}
}

// Open creates the room in the grid unless it exists, and reads it. It may be repeated.
func (r *Room) Open(ctx context.Context, g *grid.Grid, log *slog.Logger) error {
	r.log = log.With("unit", r.config.Unit, "room", r.config.Name)
	if err := r.open(ctx, g); err != nil {
		return fmt.Errorf("waiting room %q: %w", r.config.Name, err)
	}
	return nil
}

func (r *Room) open(ctx context.Context, g *grid.Grid) error {
	st, err := openStore(ctx, g, &r.config)
	if err != nil {
		return err
	}
	var s snapshot // its time stays zero, so the first request begins a round
	if s.settings, err = st.settings.Read(ctx, st.key); err != nil {
		return err
	}
	if s.progress, err = st.count(ctx, report{}); err != nil {
		return err
	}
	r.followPerAddress(&s.settings)
	r.store.Store(st)
	r.snapshot.Store(&s)
	return nil
}

func (r *Room) start() {
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go func() {
		defer close(r.ended)
		(&loop{room: r}).run(ctx)
	}()
}

// Stop ends the room's work in this process, and waits for that. New visitors then get 503.
func (r *Room) Stop() {
	r.starting.Do(r.start)
	r.stop()
	<-r.ended
}

// Spend uses up an admitted ticket as a part of tx. It returns ErrSpent or ErrInvalid if that is not possible.
func (r *Room) Spend(tx *grid.Tx, text string) error {
	st := r.store.Load()
	if st == nil {
		return errNotDeployed
	}
	t, signed := st.secret.verify(text)
	if !signed || !t.admitted {
		return ErrInvalid
	}
	// Reading the progress through tx would make every sale conflict with the arrivals.
	if p := &r.current(context.Background()).progress; t.room != p.ID || t.number < p.Expired {
		return ErrInvalid
	}
	spent := ticketEntry{Key: turn{t.room, t.number}.spentKey(), Room: t.room, Position: t.number}
	switch _, err := st.tickets.In(tx).Read(spent.Key); {
	case err == nil:
		return ErrSpent
	case !errors.Is(err, grid.ErrNotFound):
		return err
	}
	return st.tickets.In(tx).WriteWith(spent, grid.WithLease(spentLease))
}

// WithoutTickets returns an encoded request in which the room's tickets are blanked, at any depth. A client that repeats
// a request may have lost its ticket with the first response, and the repeat must still count as the same request.
func (r *Room) WithoutTickets(request []byte) []byte {
	st, header := r.store.Load(), msgp.AppendStringHeader(nil, ticketChars)
	for at := 0; st != nil; {
		i := bytes.Index(request[at:], header)
		if at += i + len(header); i < 0 || at+ticketChars > len(request) {
			break
		}
		if _, signed := st.secret.verify(string(request[at : at+ticketChars])); signed {
			request = bytes.Clone(request)
			clear(request[at : at+ticketChars])
		}
	}
	return request
}

// SetClosed closes or opens the room as a part of tx. It writes nothing if the room is so already.
func (r *Room) SetClosed(tx *grid.Tx, closed bool, message string) error {
	st := r.store.Load()
	if st == nil {
		return errNotDeployed
	}
	if err := checkMessage(message); err != nil {
		return err
	}
	s, err := st.settings.In(tx).Read(st.key)
	if errors.Is(err, grid.ErrNotFound) { // the operator has just removed it
		s, err = settings{Key: st.key, Unit: r.config.Unit, Room: r.config.Name, Declared: r.config.Limits}, nil
	}
	if err != nil || s.ByProgram == (closure{closed, message}) {
		return err
	}
	s.ByProgram = closure{closed, message}
	return st.settings.In(tx).Write(s)
}
