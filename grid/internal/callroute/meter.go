package callroute

import (
	"sync/atomic"
	"time"
)

// Length classifies a handler by its recent runs. The values are part of the protocol.
type Length uint8

const (
	// Medium runs fit into a lane, but are worth passing on to another member. It also stands for an unknown length.
	Medium Length = iota
	// Short runs cost a leader less than it would to pass them on and to receive their commits.
	Short
	// Long runs, or ones that block, would delay the other calls of a lane.
	Long
)

const (
	// mediumRun is the time from which a run is worth passing on. maxMediumRuns bounds the counter of those.
	mediumRun     = 50 * time.Microsecond
	maxMediumRuns = 16

	// A token bucket limits the mean time that a handler's runs take of a lane to laneRun. A run is charged no more than
	// maxCharge, because a busy machine interrupts short ones too. One that has stalled a lane is charged stallCharge besides.
	laneRun     = 120 * time.Microsecond
	maxCharge   = time.Millisecond
	stallCharge = 5 * time.Millisecond
	// The bucket's bounds allow for five stalls in a row, and let a handler return to the lanes after about 100 short runs.
	minCredit, maxCredit = -10 * time.Millisecond, 25 * time.Millisecond
)

// Meter measures the Length of one handler on one member. The zero value is Short. It is safe for concurrent use: an
// update may then be lost, which does no harm. A nil Meter is Long, and counts nothing.
type Meter struct {
	// medium is a saturating counter, which rises with each run of at least mediumRun and falls with the others.
	medium atomic.Int32
	credit atomic.Int64 // a time.Duration
}

// Length returns the handler's class.
func (m *Meter) Length() Length {
	switch {
	case m == nil || m.credit.Load() < 0:
		return Long
	case m.medium.Load() >= maxMediumRuns/2:
		return Medium
	}
	return Short
}

// CountRun records how long a run took.
func (m *Meter) CountRun(took time.Duration) {
	if m == nil {
		return
	}
	if medium := m.medium.Load(); took >= mediumRun && medium < maxMediumRuns {
		m.medium.Store(medium + 1)
	} else if took < mediumRun && medium > 0 {
		m.medium.Store(medium - 1)
	}
	m.charge(min(took, maxCharge) - laneRun)
}

// CountStall records that a lane has gone on without a run, which may never end.
func (m *Meter) CountStall() {
	if m != nil {
		m.charge(stallCharge)
	}
}

func (m *Meter) charge(d time.Duration) {
	before := m.credit.Load()
	if after := int64(min(max(time.Duration(before)-d, minCredit), maxCredit)); after != before { // a store would contend for the cache line
		m.credit.Store(after)
	}
}
