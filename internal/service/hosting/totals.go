package hosting

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// Totals adds up the runs of a unit's handlers and jobs, and the answers of its waiting rooms.
func (h *Host) Totals(unit string) (all dispatch.Totals) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.tasks {
		if t.unit != unit {
			continue
		}
		switch t.kind {
		case Service, Route:
			t.addTo(&all.Calls)
			all.MethodWait += time.Duration(t.methodWait.Load())
		case Handler:
			t.addTo(&all.Methods)
		case Claim:
			t.addTo(&all.Jobs)
			all.Claimed += int(max(t.running.Load()-t.abandoned.Load(), 0))
		}
	}
	for _, r := range h.rooms {
		if r.Unit == unit {
			all.RoomAnswers += r.notAdmitted()
		}
	}
	return all
}

func (t *Task) addTo(c *dispatch.Counts) {
	c.Completed += t.runs[OK].Load() + t.runs[Undone].Load()
	c.Refused += t.runs[Refused].Load()
	c.Failed += t.runs[Failed].Load()
	c.Panicked += t.runs[Panicked].Load()
	c.TimedOut += t.runs[TimedOut].Load()
}
