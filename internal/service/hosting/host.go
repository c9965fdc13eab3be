package hosting

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// Host is the application code of one handle. The zero value has none. All methods may be
// called concurrently.
type Host struct {
	// EncodeError returns the code and the message under which an error of a function travels, unless it is transient: see
	// package errcode. The grid sets it when it opens.
	EncodeError func(err error) (code, message string)
	// KeepLocalView lets the handle's transactions read a table with local reads from a view, until stop is called. It blocks
	// while that loads, for up to ten seconds. report gets nil when the view opens, and otherwise why there is none. The grid sets it too.
	KeepLocalView func(ctx context.Context, space string, report func(error)) (stop func())

	dispatcher *dispatch.Dispatcher
	broker     pubsub.Broker
	keyspace   pubsub.Keyspace
	portCounts PortCounts

	// Jobs is shared by the workers of all queues.
	Jobs JobGate

	// Starting, if not nil, is a check of /readyz for work that the process does once at its start.
	// It is set before the HTTP port is served.
	Starting func() error
	// Deployments are the units that a member still has to deploy after its start.
	Deployments Deployments
	// Database is set before any unit is deployed.
	Database Database
	standIns atomic.Pointer[StandIns]

	mu       sync.Mutex
	log      *slog.Logger
	expected map[string]bool
	tasks    []*Task
	rooms    []*RoomCounts
	stops    []func(context.Context)
	stopped  bool
}

// SetDispatcher is called once, while the handle is being opened.
func (h *Host) SetDispatcher(d *dispatch.Dispatcher) { h.dispatcher = d }

// Dispatcher returns the part of the handle that balances calls of services and measures their load.
func (h *Host) Dispatcher() *dispatch.Dispatcher { return h.dispatcher }

// Ready returns nil if all units are deployed and ready for calls, and else a reason why not.
func (h *Host) Ready() error {
	var err error
	h.mu.Lock()
	for unit, coming := range h.expected {
		if coming {
			err = fmt.Errorf("unit %s is being deployed", unit)
		}
	}
	h.mu.Unlock()
	return cmp.Or(err, h.dispatcher.Ready())
}

// SetLogger says where tasks that are added from now on write their log.
func (h *Host) SetLogger(log *slog.Logger) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.log = log
}

// Logger returns what SetLogger was given, or nil.
func (h *Host) Logger() *slog.Logger {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log
}

// Expect notes that a unit is about to be deployed, or no longer is.
func (h *Host) Expect(unit string, coming bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.expected == nil {
		h.expected = map[string]bool{}
	}
	h.expected[unit] = coming
}

// Expected reports whether a unit is about to be deployed.
func (h *Host) Expected(unit string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.expected[unit]
}

// Task returns the task of a name, a new one if there is none: counts go on when a unit is
// deployed again. A nil log is the host's.
func (h *Host) Task(unit string, kind Kind, name string, log *slog.Logger) *Task {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &Task{unit: unit, kind: kind, name: name}
	at, found := slices.BinarySearchFunc(h.tasks, t, func(a, b *Task) int {
		return cmp.Or(cmp.Compare(a.unit, b.unit), cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
	})
	if !found {
		t.log = cmp.Or(log, h.log, slog.New(slog.DiscardHandler)).With("unit", unit, string(kind), name)
		t.recent = readings{{at: time.Now()}}
		h.tasks = slices.Insert(h.tasks, at, t)
	}
	return h.tasks[at]
}

// Status returns that of every task, by unit, kind and name.
func (h *Host) Status() []Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]Status, len(h.tasks))
	for i, t := range h.tasks {
		all[i] = t.status()
	}
	return all
}

// OnStop has Stop call a function, perhaps more than once. It reports false, and does
// nothing, if Stop has been called.
func (h *Host) OnStop(stop func(context.Context)) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.stopped {
		h.stops = append(h.stops, stop)
	}
	return !h.stopped
}

// Stop ends the workers of all units and waits for them. They finish what they have begun
// until their grace is over or ctx ends. Handlers go on, and so do a member's services unless ctx has ended.
func (h *Host) Stop(ctx context.Context) {
	h.mu.Lock()
	h.stopped = true
	stops := h.stops
	h.mu.Unlock()
	var wg sync.WaitGroup
	for _, stop := range stops {
		wg.Go(func() { stop(ctx) })
	}
	if d := h.dispatcher; d != nil {
		if d.Leave(ctx); ctx.Err() != nil {
			d.Abort()
		}
	}
	wg.Wait()
}
