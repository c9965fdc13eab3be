package processingunit

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/hosting"
)

// State says what a unit does.
type State int

// The states of a unit, in their order.
const (
	Loading  State = iota // not deployed, or the grid is not ready
	Ready                 // serves requests
	Draining              // takes no new requests on this member
)

// String returns the word used in listings.
func (s State) String() string {
	switch s {
	case Loading:
		return "loading"
	case Ready:
		return "ready"
	case Draining:
		return "draining"
	}
	return fmt.Sprintf("state(%d)", int(s))
}

// Config bounds a unit in one process. A zero field means its default.
type Config struct {
	// Runs is how many of its handlers run at once, abandoned ones included; default 1,024.
	Runs int
	// Waiting is how many calls wait for one of those to end; default 16,384. Further ones
	// are sent back and repeated until their time is up; then they are grid.ErrUnavailable.
	Waiting int
	// Timeout is how long one run of a handler may take. Then its context ends, nothing that
	// it does counts, and the caller is refused with the code "timeout". Default 5 seconds
	// for a [Method]; none for what is added by [Handle].
	Timeout time.Duration
	// Remember is how long the answer to a request with an id is kept; default an hour.
	Remember time.Duration
	// Grace is how long jobs may go on when the unit stops; default 5 seconds.
	Grace time.Duration
	// Logger hears what goes wrong in workers; default that of the member, if there is one.
	Logger *slog.Logger
	// RefuseOutsideWrites makes a write fail with grid.ErrInvalid if it is made with the context
	// of a handler and not through its transaction. That is always so for a [Method]. For what is
	// added by [Handle] the default is to carry the write out, and to log a warning once.
	RefuseOutsideWrites bool
}

// The defaults of Config. Timeout is half of what a caller waits, so that it hears why;
// Grace lets a member close within ten seconds.
const (
	defaultRuns    = 1024
	defaultWaiting = 16384
	defaultTimeout = 5 * time.Second
	defaultGrace   = 5 * time.Second
)

// Unit is a named set of spaces, handlers and workers. They are added before it is deployed,
// and it is deployed once. Adding something twice, or too late, panics: both are mistakes
// of the program.
type Unit struct {
	name   string
	config Config
	slots  *hosting.Slots

	// What is added does not change once deploying has begun.
	handlers map[string]grid.Handler
	spaces   map[any]string // names, by *grid.Space
	setups   []func(context.Context, *grid.Grid) error
	workers  []func(*workerPool)

	mu struct {
		sync.Mutex
		state     State
		added     map[string]bool
		untimed   bool // a handler has no timeout
		deploying bool
		handles   bool // the handlers are registered with g
		g         *grid.Grid
		crew      *workerPool
		running   sync.WaitGroup
	}
}

// New returns an empty unit with the default bounds.
func New(name string) *Unit { return NewWith(name, Config{}) }

// NewWith returns an empty unit. It panics if a bound is negative.
func NewWith(name string, c Config) *Unit {
	if min(c.Runs, c.Waiting) < 0 || min(c.Timeout, c.Remember, c.Grace) < 0 {
		panic(fmt.Sprintf("processingunit: a bound of unit %q is negative", name))
	}
	c.Remember, c.Grace = cmp.Or(c.Remember, hosting.DefaultRemember), cmp.Or(c.Grace, defaultGrace)
	u := &Unit{
		name: name, config: c, slots: hosting.NewSlots(cmp.Or(c.Runs, defaultRuns), cmp.Or(c.Waiting, defaultWaiting)),
		handlers: map[string]grid.Handler{}, spaces: map[any]string{},
	}
	u.mu.added = map[string]bool{}
	return u
}

// Name returns the unit's name.
func (u *Unit) Name() string { return u.name }

// State returns what the unit does.
func (u *Unit) State() State {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.state
}

// Grid returns the handle that the unit is deployed on, for its workers; nil before.
func (u *Unit) Grid() *grid.Grid {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.g
}

// add runs what adds a part to the unit, unless it has that part or is deployed.
func (u *Unit) add(what, name string, add func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	part := fmt.Sprintf("%s %q", what, name)
	if u.mu.deploying || u.mu.added[part] {
		panic(fmt.Sprintf("processingunit: %s of unit %q is added twice or too late", part, u.name))
	}
	u.mu.added[part] = true
	add()
}

// Space declares a space of the unit. It is opened as by grid.OpenSpace when the unit is
// deployed, before any of its code runs; until then the result must not be used, except to
// be given to [Claim] and [Watch].
func Space[T any](u *Unit, name string) *grid.Space[T] {
	s := new(grid.Space[T])
	u.add("space", name, func() {
		u.spaces[s] = name
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			opened, err := grid.OpenSpace[T](ctx, g, name)
			if err == nil {
				*s = *opened
			}
			return err
		})
	})
	return s
}

// spaceName returns the name of what Space has returned.
func (u *Unit) spaceName(s any) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	name, ok := u.spaces[s]
	if !ok {
		panic(fmt.Sprintf("processingunit: unit %q is given a space that processingunit.Space has not declared for it", u.name))
	}
	return name
}
