package view

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// compareEvery is how often a member with eventual spaces compares its wall clock with others.
	compareEvery = 10 * time.Second
	// maxCompared bounds the members that it asks.
	maxCompared = 4
	// maxClockTrip is the longest round trip whose answer is used to set a clock.
	maxClockTrip = 500 * time.Millisecond
)

// processClock is the monotonic clock of a process, and the time of day by which it stamps writes.
// The process's own wall clock may be minutes off. So a member uses the median of some members'
// clocks, and a client the clock of its member.
type processClock struct {
	began time.Time
	zero  atomic.Int64 // the time of day at began, in nanoseconds since 1970
	set   atomic.Bool  // zero has been set by others
}

func (c *processClock) start() {
	c.began = time.Now()
	c.zero.Store(c.began.UnixNano())
}

func (c *processClock) elapsed() time.Duration { return time.Since(c.began) }

func (c *processClock) stampAt(elapsed time.Duration) space.Stamp {
	return space.Stamp(c.zero.Load() + int64(elapsed))
}

func (c *processClock) now() space.Stamp { return c.stampAt(c.elapsed()) }

// zeroBy returns the zero that another clock's reading implies. The reading has just arrived, and was
// asked for at the given time.
func (c *processClock) zeroBy(reading space.Stamp, asked time.Duration) (zero int64, precise bool) {
	now := c.elapsed()
	return int64(reading) - int64(asked+now)/2, now-asked <= maxClockTrip
}

// follow sets a client's clock by its member's.
func (c *processClock) follow(reading space.Stamp, asked time.Duration) {
	if zero, precise := c.zeroBy(reading, asked); !c.set.Swap(true) || precise {
		c.zero.Store(zero)
	}
}

// syncClock blocks until a member's clock has been set, which takes one round trip. It is kept set
// from then on.
func (s *Set) syncClock(about space.ID) {
	if !s.clockOwned.Swap(true) {
		s.wg.Go(func() { // the caller is counted in s.wg, so Stop is not past its wait
			s.compareClocks(about)
			close(s.clockSynced)
			for backoff.Pause(s.ctx, compareEvery) {
				s.compareClocks(about)
			}
		})
	}
	<-s.clockSynced
}

// compareClocks sets the clock to the median of this member's wall clock and some others. It takes
// three readings to outvote a wrong one, so with fewer a clock that has been set is left alone.
func (s *Set) compareClocks(about space.ID) {
	ctx, cancel := context.WithTimeout(s.ctx, maxClockTrip)
	defer cancel()
	m := s.cfg.Member
	others := slices.DeleteFunc(shuffled(m.Alive()), func(name string) bool { return name == m.Name() })
	zeros := []int64{m.Wall().UnixNano() - int64(s.clock.elapsed())}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range others[:min(len(others), maxCompared)] {
		wg.Go(func() {
			if zero, err := s.askClock(ctx, name, about); err == nil {
				mu.Lock()
				defer mu.Unlock()
				zeros = append(zeros, zero)
			}
		})
	}
	wg.Wait()
	if enough := len(zeros) >= min(3, len(s.cfg.Cluster.Members())); enough || !s.clock.set.Load() {
		slices.Sort(zeros)
		low, high := zeros[(len(zeros)-1)/2], zeros[len(zeros)/2]
		s.clock.zero.Store(low + (high-low)/2)
		s.clock.set.Store(enough)
	}
}

func (s *Set) askClock(ctx context.Context, member string, about space.ID) (zero int64, err error) {
	conn, err := s.cfg.Cluster.Connect(ctx, member, about)
	if err != nil {
		return 0, err
	}
	asked := s.clock.elapsed()
	answer, err := conn.Call(ctx, newRequest(requestWall, about))
	if err != nil {
		return 0, err
	}
	reading, err := parseWall(answer)
	zero, _ = s.clock.zeroBy(reading, asked) // the timeout bounds the round trip
	return zero, err
}
