package admission

import (
	"errors"
	"runtime"
	"time"
)

// schedulerState is what a request has found out about Go's scheduler.
type schedulerState uint8

const (
	unprobed schedulerState = iota
	schedulerIdle
	schedulerBusy
)

// errProbe asks a request to probe the scheduler, which it must not do under the gate's lock.
var errProbe = errors.New("admission: the scheduler must be probed")

// probeScheduler times one round of the scheduler.
func probeScheduler() schedulerState {
	began := time.Now()
	if runtime.Gosched(); time.Since(began) >= minDelay {
		return schedulerBusy
	}
	return schedulerIdle
}

// raiseCeilingLocked spares a burst the wait for the next sample, if the scheduler has next to nothing queued. That says
// nothing about the requests that wait in other sockets, so those of the Redis and HTTP ports wait for the sample.
func (g *Gate) raiseCeilingLocked(r *Request, running int64, scheduler schedulerState) error {
	switch {
	case running < g.mu.limiter.slots(), scheduler == schedulerBusy, g.paces(), r.GaveUp != nil:
	case scheduler == unprobed:
		return errProbe
	default:
		g.mu.limiter.ceiling = 2 * running
		g.setThresholdLocked()
	}
	return nil
}
