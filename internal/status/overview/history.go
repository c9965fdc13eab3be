package overview

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/meter"
)

const (
	// historyTime is for how long points are kept, and pointGap how close two of them may be: a
	// little less than SampleEvery, so that no tick is passed over.
	historyTime = time.Hour
	pointGap    = SampleEvery * 9 / 10
)

// Point is the whole grid at one moment, as far as its members have answered. Rates are a second,
// since the point before; a time is absent if nothing was timed.
type Point struct {
	At      int64   `json:"at"` // milliseconds since 1970
	Reads   float64 `json:"reads"`
	Writes  float64 `json:"writes"`
	Failed  float64 `json:"failed"`
	Unknown float64 `json:"unknown"`
	Median  float64 `json:"p50_ms,omitempty"`
	Slowest float64 `json:"p99_ms,omitempty"`
	Commit  float64 `json:"commit_p99_ms,omitempty"`
	Sync    float64 `json:"sync_p99_ms,omitempty"`
	Memory  uint64  `json:"memory"`  // bytes, of the member that uses most
	Backlog uint64  `json:"backlog"` // changes, of all sinks
	Lag     int64   `json:"lag_ms"`  // of the sink that is furthest behind
}

// pointBetween returns the figures of the time between two views; false if no member has
// answered both in one life.
func pointBetween(before, v *View) (p Point, ok bool) {
	p.At = v.At.UnixMilli()
	var latency, commits, syncs meter.Times
	for _, m := range v.Members {
		was, is := sameLife(before.sampleOf(m.Name), m.sample)
		if is == nil {
			continue
		}
		ok = true
		a, b := &was.Traffic, &is.Traffic
		add := func(rate *float64, n uint64) {
			*rate = math.Round((*rate+float64(n)/(is.Uptime-was.Uptime).Seconds())*10) / 10
		}
		add(&p.Reads, b.Reads-a.Reads)
		add(&p.Writes, b.Writes-a.Writes)
		add(&p.Failed, b.Failed-a.Failed)
		add(&p.Unknown, b.Unknown-a.Unknown)
		latency, commits, syncs = latency.Plus(b.Latency.Since(a.Latency)), commits.Plus(b.Commits.Since(a.Commits)), syncs.Plus(b.Syncs.Since(a.Syncs))
		p.Memory = max(p.Memory, is.Memory.Used)
	}
	millis := func(t meter.Times, q float64) float64 { return float64(t.Quantile(q).Microseconds()) / 1000 }
	p.Median, p.Slowest, p.Commit, p.Sync = millis(latency, 0.5), millis(latency, 0.99), millis(commits, 0.99), millis(syncs, 0.99)
	for _, s := range v.Sinks {
		p.Backlog, p.Lag = p.Backlog+s.BacklogChanges, max(p.Lag, s.LagMillis)
	}
	return p, ok
}

// sameLife returns the counts of two samples if they can be subtracted, else nil twice.
func sameLife(a, b *Sample) (was, is *Process) {
	if a == nil || b == nil || a.Process == nil || b.Process == nil || a.Process.Life != b.Process.Life || a.Process.Uptime >= b.Process.Uptime {
		return nil, nil
	}
	return a.Process, b.Process
}

// history is the points of the last hour, by time.
type history struct {
	mu     sync.Mutex
	points []Point
}

// add appends a point, and drops those that are too old or, after a clock was set back, to come.
func (h *history) add(p Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.points = append(h.points[firstAfter(h.points, p.At-historyTime.Milliseconds()):firstAfter(h.points, p.At-1)], p)
}

// adopt puts another member's points before the own ones.
func (h *history) adopt(points []Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.points) > 0 {
		points = points[:firstAfter(points, h.points[0].At-1)]
	}
	h.points = slices.Concat(points, h.points)
}

func (h *history) after(millis int64) []Point {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Point{}, h.points[firstAfter(h.points, millis):]...)
}

func firstAfter(points []Point, millis int64) int {
	i, _ := slices.BinarySearchFunc(points, millis, func(p Point, millis int64) int {
		if p.At <= millis {
			return -1
		}
		return 1
	})
	return i
}
