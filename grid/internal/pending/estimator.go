package pending

import (
	"hash/maphash"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// estimateWindow is the period over which rates are measured.
	estimateWindow = 5 * time.Second
	// maxSampled bounds the writes of one window whose keys are compared.
	maxSampled = 8192
)

var sampleSeed = maphash.MakeSeed()

// Rates are the figures of one window.
type Rates struct {
	// Predicted and Measured are collisions per second.
	Predicted, Measured float64
	// Delay is the mean time from a write until this process had it.
	Delay time.Duration
}

// Estimator predicts collisions. Two overwrites of one key collide if they come from different
// origins and lie closer together than the replication delay RL. For N instances that each overwrite
// u of S equally likely keys per second, that makes
//
//	N·(N−1)·u²·RL / S
//
// collisions per second. The estimator needs none of N, u and S, and allows for skew: it counts the
// pairs of such writes in a sample of length T, of which the share 2·RL/T lies close enough.
//
// The zero value is ready for use.
type Estimator struct {
	window
	last Rates
}

type window struct {
	start      space.Stamp
	overwrites int
	sampleTime time.Duration // how long the sample took to fill; 0 while it has room
	byKey      map[uint64]int
	byOrigin   map[uint64]int // by key and origin
	pairs      int

	delays     time.Duration
	received   int
	collisions int
}

// Observe counts a write that the log has accepted.
func (e *Estimator) Observe(w *Write, overwrites bool, now space.Stamp) {
	e.advance(now)
	if w.From != 0 {
		e.delays += time.Duration(now - min(now, w.Stamp))
		e.received++
	}
	if !overwrites {
		return
	}
	if e.overwrites++; e.overwrites > maxSampled {
		return
	}
	if e.byKey == nil {
		e.byKey, e.byOrigin = map[uint64]int{}, map[uint64]int{}
	}
	key := maphash.Bytes(sampleSeed, w.Key)
	e.pairs += e.byKey[key] - e.byOrigin[key^uint64(w.Origin)]
	e.byKey[key]++
	e.byOrigin[key^uint64(w.Origin)]++
	if e.overwrites == maxSampled {
		e.sampleTime = max(1, time.Duration(now-e.start))
	}
}

// Collided counts collisions that a commit has reported.
func (e *Estimator) Collided(n int, now space.Stamp) {
	e.advance(now)
	e.collisions += n
}

// Rates returns the figures of the last complete window.
func (e *Estimator) Rates(now space.Stamp) Rates {
	e.advance(now)
	return e.last
}

// advance ends the window if its time is over, or if the clock was set back.
func (e *Estimator) advance(now space.Stamp) {
	elapsed := time.Duration(now - e.start)
	if elapsed.Abs() < estimateWindow {
		e.start = min(e.start, now)
		return
	}
	e.last = Rates{}
	if elapsed.Abs() < 2*estimateWindow { // otherwise an empty window lies in between
		e.last = e.rates()
	}
	e.window = window{start: now}
}

func (w *window) rates() Rates {
	r := Rates{Measured: float64(w.collisions) / estimateWindow.Seconds()}
	if w.received == 0 {
		return r
	}
	r.Delay = w.delays / time.Duration(w.received)
	sample := estimateWindow.Seconds()
	if w.sampleTime > 0 {
		sample = w.sampleTime.Seconds()
	}
	// A write collides at most once, however long the delay is.
	r.Predicted = min(2*float64(w.pairs)*r.Delay.Seconds()/(sample*sample), float64(w.overwrites)/estimateWindow.Seconds())
	return r
}
