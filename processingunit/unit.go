package processingunit

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// State is the lifecycle state of a unit.
type State int

// The states of a unit, in order.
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

// Config sets the limits of a unit in one process. Zero fields use their defaults.
type Config struct {
	// Runs limits the unit's concurrent handler runs, including abandoned ones; default 1,024. Services
	// and routes together have a separate limit of the same size, so that they can call methods.
	Runs int
	// Waiting limits the calls that wait for a free run; default 16,384. Further calls are rejected
	// and retried until they time out with grid.ErrUnavailable. Services and routes have a separate queue
	// of the same size, beyond which they fail at once.
	Waiting int
	// Streams limits the open event streams, upgraded connections and [Live] subscriptions of the unit's
	// routes; default 10,000. They do not count against Runs. Further ones get 503.
	Streams int
	// Timeout limits one run of a handler. On timeout its context is cancelled, its transaction is
	// discarded, and the caller gets a refusal with the code "timeout". The default is 5 seconds for a
	// [Method] or a [Service], and no timeout for handlers added by [Handle]. Routes have none.
	Timeout time.Duration
	// Remember is how long the outcome of a CallOnce is kept for deduplication; default one hour.
	Remember time.Duration
	// Grace is how long running jobs, services and routes may continue when the unit stops; default 5 seconds.
	Grace time.Duration
	// Logger receives the workers' errors; default the member's logger, if there is one.
	Logger *slog.Logger
	// RefuseOutsideWrites makes a write fail with grid.ErrInvalid if it uses a handler's context but
	// bypasses its transaction. That always applies to a [Method]. For handlers added by [Handle], the
	// default is to execute the write and log a warning once.
	RefuseOutsideWrites bool
	// RefuseUnknownFields refuses a request that has a field which its Go type lacks, at any depth, and names the
	// nearest one. The handler is not run. By default such a field is ignored, so that callers may be updated before
	// the unit.
	RefuseUnknownFields bool
	// MethodsOnWorkers lets workers run the unit's [Method] handlers, so that more workers carry more calls. Such a
	// handler must not rely on running in a member's process. A member still commits each call, exactly once, and runs it
	// itself if the call is for a hot key, needs a right that the worker lacks, or computes for less than about 50
	// microseconds and 25 to 125 for each read after the first. Set it on members and workers alike. It needs a grid at level 18.
	MethodsOnWorkers bool
	// Publication names a publication of the database for the reader of the unit's tables, if the role cannot create its
	// own. It must have all tables that are followed, and cannot be changed later.
	Publication string
	// WaitForDatabase has a transaction wait for the database's verdict if it writes a table in a way that only the database
	// checks, as for an exclusion constraint or an unknown trigger: see [grid.Tx.WaitForDatabase]. Without it, the grid acknowledges
	// such a write, and the database may refuse it later. It needs a grid at level 25.
	WaitForDatabase bool
	// AcceptConstraints names the constraints for which that risk is accepted. No write waits for them, and no alarm lists them.
	AcceptConstraints []string
	// Version is the application's own version. It is shown in the list of instances.
	Version string
}

// The defaults of Config. Timeout is half of a caller's default timeout, so that the caller learns
// the reason. Grace lets a member close within ten seconds.
const (
	defaultRuns    = 1024
	defaultWaiting = 16384
	defaultStreams = 10_000
	defaultTimeout = 5 * time.Second
	defaultGrace   = 5 * time.Second
)

// Unit is a named set of spaces, handlers and workers. Add them first, then deploy the unit once.
// Adding something twice or after deployment is a programming error and panics.
type Unit struct {
	friendAccess

	name   string
	config Config
	slots  *hosting.Slots
	// methods is nil unless Config.MethodsOnWorkers is set.
	methods *dispatch.Methods
	// checking is set while the readiness checks run.
	checking atomic.Bool
	// endedViews are those that wait to be opened again.
	endedViews endedViews

	// The fields below are frozen once deployment has begun.
	handlers map[string]grid.Handler
	spaces   map[any]string // names, by *grid.Space
	setups   []func(context.Context, *grid.Grid) error
	workers  []func(*workerPool)
	instance instanceParts
	tables   tableParts
	origins  []string // see AllowOrigins
	// signatures are the types of the handlers and services.
	signatures []signature

	mu struct {
		sync.Mutex
		state     State
		added     map[part]bool
		rules     access.Rules // of its declarations, beside those that follow from added
		needs     access.Rules // see Unit.Needs
		untimed   bool         // a handler has no timeout
		deploying bool
		handles   bool // the handlers are registered with g
		g         *grid.Grid
		crew      *workerPool
		running   sync.WaitGroup
		views     []openView
		hosted    *dispatch.Hosted
		document  []byte // see OpenAPI
	}
}

// New returns an empty unit with the default limits.
func New(name string) *Unit { return NewWith(name, Config{}) }

// NewWith returns an empty unit with the given Config. It panics if a limit is negative.
func NewWith(name string, c Config) *Unit {
	if min(c.Runs, c.Waiting, c.Streams) < 0 || min(c.Timeout, c.Remember, c.Grace) < 0 {
		panic(fmt.Sprintf("processingunit: a bound of unit %q is negative", name))
	}
	c.Remember, c.Grace = cmp.Or(c.Remember, hosting.DefaultRemember), cmp.Or(c.Grace, defaultGrace)
	u := &Unit{
		name: name, config: c, slots: hosting.NewSlots(cmp.Or(c.Runs, defaultRuns), cmp.Or(c.Waiting, defaultWaiting)),
		handlers: map[string]grid.Handler{}, spaces: map[any]string{},
	}
	if c.MethodsOnWorkers {
		u.methods = dispatch.NewMethods(name)
	}
	u.mu.added = map[part]bool{}
	return u
}

// Name returns the unit's name.
func (u *Unit) Name() string { return u.name }

// State returns the unit's lifecycle state.
func (u *Unit) State() State {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.state
}

// Grid returns the handle that the unit is deployed on, for use in its workers. It is nil before
// deployment, so call it in the unit's functions. [Unit.WorkerRules] knows nothing of what is done through it:
// prefer [Structure], [Lock], [RateLimit] and [Method.From], or add the rules with [Unit.Needs].
func (u *Unit) Grid() *grid.Grid {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.g
}

// part is something that has been added to a unit, such as a "space" or a "handler".
type part struct{ what, name string }

// add calls add under the unit's lock. It panics if the unit already has that part or is deployed.
func (u *Unit) add(what, name string, add func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.deploying || u.mu.added[part{what, name}] {
		panic(fmt.Sprintf("processingunit: %s %q of unit %q is added twice or too late", what, name, u.name))
	}
	u.mu.added[part{what, name}] = true
	add()
}

// Space declares a space of the unit. It is opened as by grid.OpenSpace when the unit is deployed,
// before any of the unit's code runs. Until then, use the result only as an argument to [Claim] and
// [Watch].
func Space[T any](u *Unit, name string) *grid.Space[T] {
	return SpaceWith[T](u, name, grid.SpaceOptions{})
}

// SpaceWith is [Space] with a lease for the entries or a memory limit, as in grid.OpenSpaceWith.
func SpaceWith[T any](u *Unit, name string, o grid.SpaceOptions) *grid.Space[T] {
	s := new(grid.Space[T])
	u.addSpace(s, name, o, openerOf(s))
	return s
}

// addSpace is SpaceWith for s, a *grid.Space of any type.
func (u *Unit) addSpace(s any, name string, o grid.SpaceOptions, open spaceOpener) {
	u.add("space", name, func() {
		u.spaces[s] = name
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error { return open(ctx, g, name, o) })
	})
}

// spaceOpener opens a declared space in place. It is all of a declaration that depends on the struct type, and so is
// compiled for each.
type spaceOpener func(ctx context.Context, g *grid.Grid, name string, o grid.SpaceOptions) error

func openerOf[T any](s *grid.Space[T]) spaceOpener {
	return func(ctx context.Context, g *grid.Grid, name string, o grid.SpaceOptions) error {
		opened, err := grid.OpenSpaceWith[T](ctx, g, name, o)
		if err == nil {
			*s = *opened
		}
		return err
	}
}

// View declares a view that the unit's code can read from memory, in handlers too. It is opened as by
// grid.OpenView when the unit is deployed, so the unit is ready only once the view is loaded. Do not use
// the result before that, or after [Unit.Drain], which closes it.
//
// If the space is dropped, reads fail with grid.ErrUnavailable and the unit is not ready, until a space of that name
// exists again and the view has loaded it.
//
// A handler's reads from a view are not part of its transaction. They may be stale, and the handler is
// not run again if they change.
func View[T any](u *Unit, name string, o grid.ViewOptions) *grid.View[T] {
	v := new(grid.View[T])
	u.add("view", name, func() {
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			opened, err := grid.OpenView[T](u.openingView(u.openingTable(ctx, name), g, name), g, name, o)
			if err == nil {
				*v = *opened
				u.mu.Lock()
				defer u.mu.Unlock()
				u.mu.views = append(u.mu.views, openView{opened, name, cmp.Or(o.MaxStale, defaultMaxStale)})
			}
			return explainDeniedView(ctx, g, name, err)
		})
	})
	return v
}

// Eventual declares an eventual space of the unit. It is opened as by grid.OpenEventual when the unit
// is deployed, and stays open until the grid is closed. Do not use the result before that. Like a [View], it follows
// a space that is dropped and created again.
//
// Write to it from services, routes, jobs and schedules. A method's handler may be run several times for one
// request, and would repeat the write each time.
func Eventual[T any](u *Unit, name string) *grid.Eventual[T] {
	e := new(grid.Eventual[T])
	u.add("view", name, func() {
		u.spaces[new(grid.Space[T])] = name // for ReportFields
		u.mu.rules = append(u.mu.rules, access.Rule{Right: access.Own, Name: name}, access.Rule{Right: access.Own, Name: name + "-collisions"})
		u.setups = append(u.setups, func(ctx context.Context, g *grid.Grid) error {
			opened, err := grid.OpenEventual[T](u.openingView(ctx, g, name), g, name)
			if err == nil {
				*e = *opened
			}
			return err
		})
	})
	return e
}

// spaceName returns the name of a space that Space has declared.
func (u *Unit) spaceName(s any) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	name, ok := u.spaces[s]
	if !ok {
		panic(fmt.Sprintf("processingunit: unit %q is given a space that processingunit.Space has not declared for it", u.name))
	}
	return name
}
