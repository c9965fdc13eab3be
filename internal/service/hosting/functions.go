package hosting

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

const (
	// rateWindow is the time over which the rates of functions are averaged.
	rateWindow = 10 * time.Second
	// readingStep is the least time between two readings that are kept.
	readingStep = time.Second
)

// reading is a task's counters at one moment.
type reading struct {
	at     time.Time
	errors uint64
	times  meter.Times
}

// readings turns growing counters into rates. Readings are taken on demand, so a window is longer than
// rateWindow if the counters were not read for a while. It is never empty.
type readings []reading

// add records a reading, and returns the start of its window.
func (r *readings) add(now reading) reading {
	if now.at.Sub((*r)[len(*r)-1].at) >= readingStep {
		*r = append(*r, now)
	}
	for len(*r) > 1 && now.at.Sub((*r)[1].at) >= rateWindow {
		*r = (*r)[1:]
	}
	return (*r)[0]
}

// Functions returns the activity of a unit's tasks.
func (h *Host) Functions(unit string) (all []dispatch.Function) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.tasks {
		if t.unit == unit {
			all = append(all, t.function())
		}
	}
	return all
}

// TakeReadings keeps the windows of Functions short. Call it every few seconds.
func (h *Host) TakeReadings() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.tasks {
		t.function()
	}
}

func (t *Task) function() dispatch.Function {
	now := reading{time.Now(), t.runs[Failed].Load() + t.runs[Panicked].Load() + t.runs[TimedOut].Load(), t.took.Read()}
	start := t.recent.add(now)
	times, seconds := now.times.Since(start.times), max(now.at.Sub(start.at), readingStep).Seconds()
	return dispatch.Function{
		Kind: string(t.kind), Name: t.name, Running: t.running.Load(),
		Runs: now.times.Count(), Errors: now.errors, Refused: t.runs[Refused].Load(), Undone: t.runs[Undone].Load(),
		Rate: float64(times.Count()) / seconds, ErrorRate: float64(now.errors-start.errors) / seconds, Times: times,
		LastError: t.lastError.Load(), Partial: t.recentPartial(), Cost: t.Cost.Read(), Scans: t.Cost.Scans(), Spans: t.Cost.Spans(),
	}
}
