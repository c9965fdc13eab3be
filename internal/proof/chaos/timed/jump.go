package timed

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// markTime limits the wait for a mark of the backup.
const markTime = 2 * time.Minute

// Jump is a wrong clock of all members. A backup has the times up to From, and those from Until on.
type Jump struct {
	Offset      time.Duration
	From, Until time.Time
}

// DrawJump returns a jump that has not happened yet.
func (w *Workload) DrawJump() *Jump {
	const month = 30 * 24 * time.Hour
	offsets := []time.Duration{time.Hour, -time.Hour, month, -month}
	return &Jump{Offset: offsets[w.draw.IntN(len(offsets))]}
}

// Run sets the clocks wrong, calls meanwhile, and corrects them. It waits for a mark of the backup before, during and after that.
func (j *Jump) Run(t testing.TB, l *lab.Lab, r *repo.Repository, meanwhile func()) {
	t.Helper()
	set := func(offset time.Duration) {
		for _, m := range l.Present() {
			labtest.Must(t, m.SetClock(offset))
		}
	}
	j.From = time.Now()
	awaitMark(t, r, 0)
	set(j.Offset)
	meanwhile()
	awaitMark(t, r, j.Offset)
	set(0)
	awaitMark(t, r, 0)
	j.Until = time.Now()
	t.Logf("the clocks were wrong by %s, within %s", j.Offset, j.Until.Sub(j.From).Round(time.Millisecond))
}

// Covers reports whether a time is too near to the jump to be restored.
func (j *Jump) Covers(at time.Time) bool { return at.After(j.From) && at.Before(j.Until) }

// awaitMark waits for a mark that is made from now on, by a clock with an offset.
func awaitMark(t testing.TB, r *repo.Repository, offset time.Duration) {
	t.Helper()
	from := time.Now().Add(offset)
	labtest.Await(t, markTime, fmt.Sprint("a mark by a clock that is wrong by ", offset), func(ctx context.Context) error {
		h, err := r.Head(ctx)
		if open := h.Spans.Open(); err == nil && (open == nil || open.Until.Before(from) || open.Until.After(time.Now().Add(offset+time.Second))) {
			err = fmt.Errorf("the spans are %+v", h.Spans)
		}
		return err
	})
}
