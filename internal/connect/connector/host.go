package connector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// checkEvery is the interval between rounds while there are connectors.
	checkEvery = 500 * time.Millisecond
	// confirmEvery is how often a host checks with the control group that it is up to date. After
	// confirmTimeout without success it stops its connectors, because it may have been replaced.
	confirmEvery   = 2 * time.Second
	confirmTimeout = 10 * time.Second
	// proposeTimeout limits one claim or release.
	proposeTimeout = 2 * time.Second
	// The pause before a failed connector is restarted doubles from minRestart to maxRestart.
	minRestart = 250 * time.Millisecond
	maxRestart = 30 * time.Second
)

// Connector is a task that runs on one member of the grid at a time.
type Connector struct {
	// Name is unique in the grid and starts with the connector's type, as in "sink/events".
	Name string
	// Revision identifies the connector's settings. When it changes, the connector is restarted.
	Revision string
	// Run does the work, fenced by term, and must return soon after ctx ends. It should retry
	// ordinary failures itself. If it returns earlier, it is called again with a higher term, after
	// a backoff. On one member, calls for the same name never overlap.
	Run func(ctx context.Context, term uint64) error
}

// SupersededError is returned by Connector.Run when it finds that a higher term has been used. If
// the control group still names this member as the host, its next term is above Term.
type SupersededError struct{ Term uint64 }

func (e *SupersededError) Error() string {
	return fmt.Sprintf("connector: a host with the higher term %d has taken over (nothing was written; the current host continues)", e.Term)
}

// Cluster is a member's access to the control group.
type Cluster interface {
	// View returns the current view, and a channel that is closed when the control state changes.
	View() (View, <-chan struct{})
	// Claim makes this member the host, with a term greater than above, if the connector's current
	// term is still before (0: it has no host). The result is in the View when Claim returns.
	Claim(ctx context.Context, name string, before, above uint64) error
	// Release removes the assignment, if it still has that term.
	Release(ctx context.Context, name string, term uint64) error
	// Confirm brings the View up to date with a quorum of the control group.
	Confirm(ctx context.Context) error
	// Probe reports whether a member answers a request.
	Probe(ctx context.Context, member string) bool
	// Send passes a request to Host.Answer on another member.
	Send(ctx context.Context, member, name string, request []byte) ([]byte, error)
	// Dial opens a connection to Host.Serve on a member, which may be this one.
	Dial(ctx context.Context, member string) (net.Conn, error)
}

// Host runs the connectors that are assigned to one member. Its methods may be called concurrently.
type Host struct {
	cluster Cluster
	log     *slog.Logger
	changed wake.Notifier // signals a new source, or the end of a run

	handlers  sync.Map      // a Handler for each connector that takes requests
	listeners sync.Map      // a *Listener for each connector that takes connections
	listening wake.Notifier // signals a new listener

	mu      sync.Mutex // guards sources
	sources []func() []Connector

	// These belong to the goroutine that calls Run.
	slots     map[string]*slot
	confirmed time.Time
}

// slot is a member's state for one connector.
type slot struct {
	term     uint64 // of the latest run
	revision string
	started  time.Time
	cancel   context.CancelFunc // nil unless it is running
	result   chan error

	above       uint64 // the highest term that a run has met
	pause       time.Duration
	restartAt   time.Time
	vacantSince time.Time
}

// NewHost returns a host without connectors.
func NewHost(cluster Cluster, log *slog.Logger) *Host {
	return &Host{cluster: cluster, log: log, slots: map[string]*slot{}}
}

// Register adds a source of connectors. list returns those that are defined and that this member
// can run. It is called whenever the control state changes, and must not block.
func (h *Host) Register(list func() []Connector) {
	h.mu.Lock()
	h.sources = append(h.sources, list)
	h.mu.Unlock()
	h.changed.Notify()
}

// Lookup returns a connector's assignment, as far as this member knows. It does not block.
func (h *Host) Lookup(name string) (Assignment, bool) {
	view, _ := h.cluster.View()
	return view.lookup(name)
}

// Run claims, starts and stops connectors until ctx ends. It then waits for them to return and
// releases them, so that other members take over without waiting for the failure detector.
func (h *Host) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := h.changed.Changed()
		view, controlChanged := h.cluster.View()
		h.round(ctx, &view)
		var tick <-chan time.Time
		if len(h.slots) > 0 {
			tick = time.After(checkEvery)
		}
		select {
		case <-changed:
		case <-controlChanged:
		case <-tick:
		case <-ctx.Done():
		}
	}
	for _, s := range h.slots {
		if s.cancel != nil {
			<-s.result //nolint:errcheck // the run was canceled, so its error says nothing
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), proposeTimeout)
	defer cancel()
	view, _ := h.cluster.View()
	for _, a := range view.Assignments {
		if a.Member == view.Self {
			h.release(ctx, a)
		}
	}
}

// round takes one action for each connector.
func (h *Host) round(ctx context.Context, view *View) {
	wanted := h.wanted()
	for name := range wanted {
		if h.slots[name] == nil {
			h.slots[name] = &slot{}
		}
	}
	hosting := false
	for name, s := range h.slots {
		h.collect(name, s)
		c, isWanted := wanted[name]
		if s.vacantSince.IsZero() {
			s.vacantSince = time.Now()
		}
		current, _ := view.lookup(name)
		next := decide(view, name, localState{
			wanted: isWanted, running: s.cancel != nil, term: s.term, backingOff: time.Now().Before(s.restartAt),
			outdated: c.Revision != s.revision || time.Since(h.confirmed) > confirmTimeout, vacantFor: time.Since(s.vacantSince),
		})
		switch next {
		case actionNone:
			s.vacantSince = time.Time{}
			if !isWanted && s.cancel == nil {
				delete(h.slots, name)
			}
		case actionStart:
			h.start(ctx, c, s, current.Term)
		case actionStop:
			s.cancel()
			s.started = time.Time{} // its result is no failure
		case actionRelease:
			h.release(ctx, current)
		case actionClaim, actionTakeOver:
			if next == actionClaim || !h.cluster.Probe(ctx, current.Member) {
				h.claim(ctx, name, current.Term, s.above)
			}
		}
		hosting = hosting || s.cancel != nil
	}
	if hosting && time.Since(h.confirmed) > confirmEvery && h.cluster.Confirm(ctx) == nil {
		h.confirmed = time.Now()
	}
}

func (h *Host) wanted() map[string]Connector {
	h.mu.Lock()
	sources := slices.Clone(h.sources)
	h.mu.Unlock()
	wanted := map[string]Connector{}
	for _, list := range sources {
		for _, c := range list() {
			wanted[c.Name] = c
		}
	}
	return wanted
}

// collect takes the result of a run that has returned, and schedules the restart if it failed.
func (h *Host) collect(name string, s *slot) {
	var err error
	select {
	case err = <-s.result:
	default:
		return
	}
	s.cancel()
	s.cancel = nil
	if s.started.IsZero() {
		h.log.Info("this member has stopped hosting a connector", "connector", name, "term", s.term)
		return
	}
	if superseded, ok := errors.AsType[*SupersededError](err); ok {
		s.above = max(s.above, superseded.Term)
	}
	if time.Since(s.started) > maxRestart {
		s.pause = 0
	}
	s.pause = min(max(2*s.pause, minRestart), maxRestart)
	s.restartAt = time.Now().Add(s.pause)
	h.log.Warn("a connector has stopped, and is restarted if this member is still its host", "connector", name, "term", s.term, "after", s.pause, "err", err)
}

func (h *Host) start(ctx context.Context, c Connector, s *slot, term uint64) {
	h.log.Info("this member hosts a connector", "connector", c.Name, "term", term)
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	s.term, s.revision, s.started, s.cancel, s.result = term, c.Revision, time.Now(), cancel, result
	h.confirmed = time.Now() // the control group has just granted the term
	go func() {
		result <- c.Run(ctx, term)
		h.changed.Notify()
	}()
}

func (h *Host) claim(ctx context.Context, name string, before, above uint64) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if err := h.cluster.Claim(ctx, name, before, above); err != nil {
		h.log.Debug("a connector was not claimed", "connector", name, "err", err)
	}
}

func (h *Host) release(ctx context.Context, a Assignment) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if err := h.cluster.Release(ctx, a.Name, a.Term); err != nil {
		h.log.Debug("a connector was not released", "connector", a.Name, "err", err)
	}
}
