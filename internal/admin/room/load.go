package room

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	// queueDelay is how much longer than its best time a call may take before it counts as queued. It is far below
	// the time at which members refuse calls.
	queueDelay = 250 * time.Millisecond
	// bestTimeLasts lets the best time follow a lasting change, such as a move to another zone.
	bestTimeLasts = 5 * time.Minute
)

// meter collects what one process sees of the grid's load between two reports.
type meter struct {
	mu            sync.Mutex
	best          map[string]bestTime // by method; "" is the room's own read
	calls, queued int
	saturated     bool
	writes        int64
	refused       int64
	lastRefused   netip.Addr
}

// report is what a process adds to the counters of a room.
type report struct {
	drawn, writes, refused int64
	congested              bool
	lastRefused            netip.Addr
}

type bestTime struct {
	took time.Duration
	at   time.Time
}

type meterKey struct{}

// ObserveCall tells the room, if ctx is that of an admitted visitor, how a call of a method has gone.
func ObserveCall(ctx context.Context, method string, began time.Time, err error) {
	if m, admitted := ctx.Value(meterKey{}).(*meter); admitted && !errors.Is(err, context.Canceled) {
		m.observe(method, time.Since(began), err)
	}
}

func (m *meter) observe(method string, took time.Duration, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	best, known := m.best[method]
	if err == nil && (!known || took < best.took || time.Since(best.at) > bestTimeLasts) {
		best, known = bestTime{took, time.Now()}, true
		m.best[method] = best
	}
	queued := known && took > best.took+queueDelay ||
		errors.Is(err, grid.ErrOverloaded) || errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate)
	m.calls++
	if queued {
		m.queued++
	}
}

// observeRequest counts a request of an admitted visitor. saturated says that the process has no free run for another.
func (m *meter) observeRequest(recentWrite, saturated bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.saturated = m.saturated || saturated
	if recentWrite {
		m.writes++
	}
}

// observeRefusal counts a request that got no place because of its address.
func (m *meter) observeRefusal(address netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused, m.lastRefused = m.refused+1, address
}

// take returns what has been seen since the last call. The grid is congested if most calls were queued.
func (m *meter) take() report {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := report{congested: m.saturated || 2*m.queued > m.calls, writes: m.writes, refused: m.refused, lastRefused: m.lastRefused}
	m.calls, m.queued, m.saturated, m.writes, m.refused, m.lastRefused = 0, 0, false, 0, 0, netip.Addr{}
	return r
}
