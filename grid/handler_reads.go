package grid

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
)

// beginRead returns the start of a read or a search. Those of a handler are timed, since only the rest of its run can be
// saved by passing it to a process without data.
func (tx *Tx) beginRead() (begun time.Time) {
	if tx.handler != nil {
		begun = time.Now()
	}
	return begun
}

// endRead counts the read that beginRead has begun.
func (tx *Tx) endRead(begun time.Time) {
	if r := tx.handler; r != nil {
		r.measured.Reading += time.Since(begun)
		r.measured.Reads++
	}
}

// endWait is endRead for the draw of an id, which seldom takes a request but may wait for the database. Counted as
// computing, that wait would send the next runs to workers.
func (tx *Tx) endWait(begun time.Time) {
	if r := tx.handler; r != nil {
		r.measured.Waiting += time.Since(begun)
	}
}

// measure returns the figures of the run, which took so long in all.
func (r *handlerRun) measure(took time.Duration) callroute.Run {
	r.measured.Time = took
	return r.measured
}
