package cost

import (
	"sync/atomic"
	"time"
)

// Run is what one run of a transaction has done.
type Run struct {
	Time          time.Duration
	Reads, Writes int // entries
	Partitions    int // one for each search of each partition
}

// Meter counts for one function in one process. The zero value is ready, and it is safe for concurrent use.
//
// Runs are counted where the code runs, and attempts and conflicts where it is committed. So the means stay right when a
// worker leaves with its counts, or is of a release that has none.
type Meter struct {
	runs, nanos, reads, writes, partitions atomic.Uint64
	attempts, conflicts                    atomic.Uint64
	scans                                  scanTable
	spans                                  spanTable
}

// CountRun counts a run that has reached its end.
func (m *Meter) CountRun(r Run) {
	m.runs.Add(1)
	m.nanos.Add(uint64(r.Time))
	addUnlessZero(&m.reads, r.Reads)
	addUnlessZero(&m.writes, r.Writes)
	addUnlessZero(&m.partitions, r.Partitions)
}

func addUnlessZero(counter *atomic.Uint64, n int) {
	if n > 0 {
		counter.Add(uint64(n))
	}
}

// CountAttempt counts a run, here or on a worker, that either ends its call or loses a conflict.
func (m *Meter) CountAttempt() { m.attempts.Add(1) }

// CountConflict counts an attempt that must be repeated because of another transaction. m may be nil.
func (m *Meter) CountConflict() {
	if m != nil {
		m.conflicts.Add(1)
	}
}

// Read returns the counts since the start of the process.
func (m *Meter) Read() Totals {
	conflicts := m.conflicts.Load()
	return Totals{
		Calls: max(m.attempts.Load(), conflicts) - conflicts, Conflicts: conflicts, Runs: m.runs.Load(),
		Seconds: float64(m.nanos.Load()) / float64(time.Second), Reads: m.reads.Load(), Writes: m.writes.Load(), Partitions: m.partitions.Load(),
	}
}
