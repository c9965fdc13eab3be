package datapump

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// A barrier is a Flush of all partitions that asks only the host of an ordered sink. The first round after the request draws a
// stamp above all commits so far, and the barrier is passed when the sink has everything below that stamp.

var errPaused = errors.New("datapump: the sink is paused")

type (
	// privateAPI is what the rest of this module may use of this package, and applications may not: see package friend.
	privateAPI   struct{}
	friendAccess = friend.Access[privateAPI]
)

var _ friendAccess = (&Pump{}).friendAccess

// barrierCounts numbers the requests for a barrier.
type barrierCounts struct{ asked, passed uint64 }

// barrierGoal is the stamp that the requests up to asked wait for.
type barrierGoal struct {
	asked uint64
	stamp order.Stamp
}

// Barrier blocks until an ordered sink has every commit that was visible before the call, and ends its linger. It fails at once
// if the sink is paused or backs off, and with ErrRemoved if this member is not its host.
func (privateAPI) Barrier(ctx context.Context, p *Pump) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.barriers.asked++
	number := p.mu.barriers.asked
	p.wakeLoop()
	return p.awaitLocked(ctx, func() (bool, error) {
		switch hosts, _ := p.cfg.Ordering.Leaders.Hosting(); {
		case !hosts:
			return false, ErrRemoved
		case p.mu.paused:
			return false, errPaused
		case p.mu.barriers.passed >= number:
			return true, nil
		case p.mu.err != nil && p.mu.sink.wait(p.cfg.Now()) > 0:
			return false, fmt.Errorf("datapump: the sink is failing: %w", p.mu.err)
		}
		return false, nil
	})
}

// barriersAsked returns the number of the last request, and 0 if that is passed.
func (p *Pump) barriersAsked() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.mu.barriers; b.asked > b.passed {
		return b.asked
	}
	return 0
}

// passBarriers follows a round whose released changes the sink has. It reports whether a request has yet to get its stamp.
func (p *Pump) passBarriers() (more bool) {
	s := p.stream
	if s.goal.asked == 0 || !s.merger.Passed(s.goal.stamp) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.barriers.passed, s.goal = s.goal.asked, barrierGoal{}
	return p.mu.barriers.asked > p.mu.barriers.passed
}
