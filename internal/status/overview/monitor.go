package overview

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// SampleEvery is how often a monitor that runs makes a view, whether or not anybody looks.
	SampleEvery = 2 * time.Second
	// Fresh is how old a sample or a view may be while many ask for them.
	Fresh = time.Second
	// asksPerSecond bounds the questions that a member puts to others: the view of a larger
	// cluster is made less often.
	asksPerSecond = 8
)

// Source is the member that a Monitor belongs to.
type Source interface {
	// Agreed returns a new view with what the cluster has agreed on and what gossip says.
	Agreed() *View
	// Sample returns a new sample of the member's replicas. It does not wait long for a busy one.
	Sample() *Sample
	// Ask puts a question to a member, which may be this one, and returns its JSON.
	Ask(ctx context.Context, m *Member, what string) ([]byte, error)
}

// Monitor is one member's meters and its view of the grid. It has no goroutine but the one that
// is lent to Run. All methods may be called concurrently.
type Monitor struct {
	Limits         LimitMeter
	Admission      *admission.Gate // of all ports
	Seal           seal.Gate       // closed while the member's site is not the primary
	Requests       meter.Requests
	Commits, Syncs meter.Histogram
	Embedded       meter.EmbeddedCalls
	Usage          meter.Usage
	Ages           Ages
	// Expired counts the keys of databases that have expired on this member's replicas, up to the last Sample.
	Expired atomic.Int64
	// Tables is nil unless the member has a database and a running unit declares tables.
	Tables atomic.Pointer[DeclaredTables]

	source  Source
	life    uint64
	started time.Time
	sample  *Rationed[*Sample]
	view    *Rationed[*View]
	members atomic.Int64 // in the last view
	units   atomic.Pointer[UnitSource]
	rooms   atomic.Pointer[RoomSource]
	log     *events // of this member
	events  events  // of all
	history history
	past    past // belongs to whoever makes a view

	mu         sync.Mutex // guards extensions
	extensions []func(*Sample)
}

// New returns the monitor of a member. If log comes from [Record], its lines are events.
func New(source Source, log *slog.Logger) *Monitor {
	m := &Monitor{
		source: source, life: rand.Uint64(), started: time.Now(), log: &events{},
		sample: NewRationed[*Sample](), view: NewRationed[*View](), Admission: admission.NewGate(),
	}
	if r, ok := log.Handler().(recorder); ok {
		m.log = r.lines
	}
	return m
}

// Extend has a part of the member that the Source does not know add to every sample, after the
// parts that were added before. add must not block.
func (m *Monitor) Extend(add func(*Sample)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.extensions = append(m.extensions, add)
}

// Run makes views until ctx ends, so that plots have no gaps and alarms begin when their cause does.
func (m *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(SampleEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			_, _ = m.View(ctx) // it fails only when ctx has ended
		}
	}
}

// Sample returns what this member says of itself. It fails only if ctx ends. The caller must not
// change the result.
func (m *Monitor) Sample(ctx context.Context) (*Sample, error) {
	return RationedValue(ctx, m.sample, Fresh, func() *Sample {
		s := m.source.Sample()
		s.Limits, s.Admission = m.Limits.Read(), new(m.Admission.Status())
		m.Ages.sweep()
		m.Embedded.Reset()
		s.Process = &Process{
			Life: m.life, Uptime: time.Since(m.started), Memory: readMemory(), Logged: m.log.newest(), Spaces: s.Operations,
			Traffic: Traffic{Commits: m.Commits.Read(), Syncs: m.Syncs.Read()},
		}
		for key, r := range m.Requests.Read() {
			s.Process.Traffic.add(key.Op, r)
		}
		m.mu.Lock()
		extensions := m.extensions
		m.mu.Unlock()
		for _, add := range extensions {
			add(s)
		}
		return s
	})
}

// View returns the grid as this member sees it. It waits a second for members that do not answer,
// and fails only if ctx ends. The caller must not change the result.
func (m *Monitor) View(ctx context.Context) (*View, error) {
	return RationedValue(ctx, m.view, max(Fresh, time.Duration(m.members.Load())*time.Second/asksPerSecond), m.gather)
}

// Waiting says why there is no cluster yet, "" if there is one. It asks nobody.
func (m *Monitor) Waiting() string { return m.source.Agreed().Waiting }

// History returns the points after a time in milliseconds since 1970, an hour of them at most.
func (m *Monitor) History(after int64) []Point { return m.history.after(after) }

// Events returns the events of all members that this one has heard of after the one with an ID.
func (m *Monitor) Events(after uint64) []Event { return m.events.after(after) }

// Log returns the lines of this member's own log after the one with an ID.
func (m *Monitor) Log(after uint64) []Event { return m.log.after(after) }
