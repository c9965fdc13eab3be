package admission

import (
	"sync/atomic"
	"time"
)

const (
	// overloadedFor is for how long a member counts as overloaded after it has shed load.
	overloadedFor = 10 * time.Second
	// usePeriod is the time over which the busiest client is found, among at most maxClients.
	usePeriod  = 2 * time.Second
	maxClients = 4096
)

// Status is the state of a gate. The counters are those since it was made.
type Status struct {
	// Limit is the number of slots, or 0 if there is no limit. A request takes one, and a batch one for eight commands.
	Limit   int64 `json:"limit"`
	Running int64 `json:"running"` // slots
	Waiting int   `json:"waiting"` // requests
	// Overloaded says that requests were refused or given up in the last ten seconds.
	Overloaded bool `json:"overloaded"`
	// Resource and Busiest are set while there is a limit or the gate is overloaded. Busiest is the client that has
	// lately held slots for the longest time, and BusiestShare its part of that time, from 0 to 1.
	Resource     Resource `json:"resource,omitempty"`
	Busiest      string   `json:"busiest,omitempty"`
	BusiestShare float64  `json:"busiest_share,omitempty"`

	// Refused counts the requests that were shed, Expired those whose deadline or caller ended their wait, and
	// OverQuota those that a quota refused.
	Refused   uint64 `json:"refused"`
	Expired   uint64 `json:"expired"`
	OverQuota uint64 `json:"over_quota"`
	// Waits counts the other requests that have waited, and Waited is their time in all.
	Waits  uint64        `json:"waits"`
	Waited time.Duration `json:"waited_ns"`
}

// statistics holds what a Status reports.
type statistics struct {
	refused, expired, overQuota uint64
	overloaded                  time.Time
	waits                       atomic.Uint64 // needs no lock
	waited                      atomic.Int64  // needs no lock

	use      map[string]time.Duration // slot time by client, since useSince
	useSince time.Time
	earlier  map[string]time.Duration // the period before
}

func (s *statistics) addWait(d time.Duration) {
	s.waits.Add(1)
	s.waited.Add(int64(d))
}

func (s *statistics) addUse(client string, d time.Duration, now time.Time) {
	if age := now.Sub(s.useSince); age >= usePeriod {
		if s.earlier = s.use; age >= 2*usePeriod {
			s.earlier = nil
		}
		s.use, s.useSince = map[string]time.Duration{}, now
	}
	if _, known := s.use[client]; known || len(s.use) < maxClients {
		s.use[client] += d
	}
}

func (s *statistics) busiest() (name string, share float64) {
	var most, all time.Duration
	for _, period := range []map[string]time.Duration{s.earlier, s.use} {
		for client, d := range period {
			if all += d; s.earlier[client]+s.use[client] > most {
				name, most = client, s.earlier[client]+s.use[client]
			}
		}
	}
	return name, float64(most) / float64(max(all, 1))
}

// Status returns the current state.
func (g *Gate) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	stats := &g.mu.stats
	s := Status{
		Limit: g.mu.limiter.limit, Running: g.running(), Waiting: g.mu.queue.waiters, Overloaded: time.Since(stats.overloaded) < overloadedFor,
		Refused: stats.refused, Expired: stats.expired, OverQuota: stats.overQuota, Waits: stats.waits.Load(), Waited: time.Duration(stats.waited.Load()),
	}
	if s.Limit > 0 || s.Overloaded {
		s.Resource = g.mu.limiter.resource
		s.Busiest, s.BusiestShare = stats.busiest()
	}
	return s
}
