package grid

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/lazycontext"
)

// runTimer abandons a run that exceeds its handler's timeout. Nearly all runs end in time, and their timers are reused.
type runTimer struct {
	h     *hostedHandler
	timer *time.Timer

	call    *cluster.Invocation
	abandon func(error)
	ctx     *lazycontext.Context // of the run
}

// startTimer begins to time a run. After the timeout it calls abandon and then cancels ctx, on another goroutine.
func (h *hostedHandler) startTimer(call *cluster.Invocation, abandon func(error), ctx *lazycontext.Context) *runTimer {
	t, reused := h.timers.Get().(*runTimer)
	if !reused {
		t = &runTimer{h: h, call: call, abandon: abandon, ctx: ctx}
		t.timer = time.AfterFunc(h.Timeout, t.expire)
		return t
	}
	t.call, t.abandon, t.ctx = call, abandon, ctx
	t.timer.Reset(h.Timeout)
	return t
}

// stop reports whether the run has ended in time. t must not be used afterwards.
func (t *runTimer) stop() bool {
	if !t.timer.Stop() {
		return false
	}
	t.call, t.abandon, t.ctx = nil, nil, nil
	t.h.timers.Put(t)
	return true
}

func (t *runTimer) expire() {
	h := t.h
	h.task.Abandon()
	h.Slots.CountAbandoned(1)
	h.task.ReportRequest(hosting.TimedOut, h.requestID(t.call), "a handler has run out of time and is abandoned", "timeout", h.Timeout)
	t.abandon(&HandlerError{
		Code: codeTimeout, Message: fmt.Sprintf("handler %s of unit %s took more than %v; nothing was done", t.call.Handler, t.call.Unit, h.Timeout),
	})
	t.ctx.Cancel(context.DeadlineExceeded)
}

// sampleStuckUnits adds the units to this member's sample whose slots are all held by abandoned runs. They run no handler here.
func (g *Grid) sampleStuckUnits(s *overview.Sample) {
	var stuck []string
	g.handlers.mu.RLock()
	for name, h := range g.handlers.byName {
		if h.Slots.Stuck() && !slices.Contains(stuck, name.unit) {
			stuck = append(stuck, name.unit)
		}
	}
	g.handlers.mu.RUnlock()

	slices.Sort(stuck)
	for _, unit := range stuck[:min(len(stuck), overview.MaxUnreadyUnits)] {
		s.Unready = append(s.Unready, overview.UnreadyUnit{
			Unit: unit, Instance: string(g.node.Name()), Why: "all its slots for methods are held by runs that have timed out and not returned",
		})
	}
}
