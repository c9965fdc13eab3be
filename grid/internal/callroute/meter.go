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

// Report is what a leader tells callers of a handler: its Length, and the flag needsReplica. It is part of the protocol.
// The zero value stands for an unknown handler.
type Report uint8

const needsReplica Report = 4

// Handler returns what a caller learns from the report.
func (r Report) Handler() Handler {
	return Handler{Length: Length(r &^ needsReplica), NeedsReplica: r&needsReplica != 0}
}

// Run is one run of a handler.
type Run struct {
	// Time is how long it took, Reading the part of that in its reads and searches, and Waiting that in its draws of ids.
	Time, Reading, Waiting time.Duration
	Reads                  int // the number of reads and searches
}

// paysWithoutReplica reports whether the leader would spend less on the run if a process without data made it. That
// process saves the leader what the handler computes, and sends it a request for each read.
//
// The cost of such a request grows with the time of the run's own reads. On a slow processor, or with the cold caches of a
// member that passes most runs on, the handler would otherwise seem to compute for long enough, and never come back.
func (r Run) paysWithoutReplica() bool {
	own := min(r.Reading/time.Duration(max(r.Reads, 1)), remoteRead) // a longer one has waited
	return r.Time-r.Reading-r.Waiting >= mediumRun+time.Duration(max(r.Reads-1, 0))*(remoteRead+remoteReadFactor*own)
}

const (
	// mediumRun is what it costs a leader to pass a run on, to serve one read, and to receive the result. remoteRead is
	// the least cost of each further read, to which remoteReadFactor times that of a local one is added.
	mediumRun        = 50 * time.Microsecond
	remoteRead       = 25 * time.Microsecond
	remoteReadFactor = 4
	// maxVotes bounds a majority.
	maxVotes = 16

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
	// medium counts the runs of at least mediumRun, and computes those that pay without a replica.
	medium, computes majority
	credit           atomic.Int64 // a time.Duration
}

// Length returns the handler's class.
func (m *Meter) Length() Length {
	switch {
	case m == nil || m.credit.Load() < 0:
		return Long
	case m.medium.holds():
		return Medium
	}
	return Short
}

// Report returns the handler's class, and whether it needs a replica.
func (m *Meter) Report() Report {
	if m == nil || m.computes.holds() {
		return Report(m.Length())
	}
	return Report(m.Length()) | needsReplica
}

// CountRun records a run.
func (m *Meter) CountRun(r Run) {
	if m == nil {
		return
	}
	m.medium.count(r.Time >= mediumRun)
	m.computes.count(r.paysWithoutReplica())
	m.charge(min(r.Time, maxCharge) - laneRun)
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

// majority is a saturating counter, which tells whether something is true of most recent runs. Unlike a mean, it ignores the few
// runs during which the process was not scheduled.
type majority struct{ votes atomic.Int32 }

func (m *majority) count(yes bool) {
	if votes := m.votes.Load(); yes && votes < maxVotes {
		m.votes.Store(votes + 1)
	} else if !yes && votes > 0 {
		m.votes.Store(votes - 1)
	}
}

func (m *majority) holds() bool { return m.votes.Load() >= maxVotes/2 }
