package meter

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// Buckets is how many bounds a histogram has, each twice the one before: 50 µs to 6.5 s.
	Buckets    = 18
	firstBound = 50 * time.Microsecond
)

// Bound returns the longest duration that a bucket takes.
func Bound(bucket int) time.Duration { return firstBound << bucket }

// Histogram counts durations.
type Histogram struct {
	counts [Buckets + 1]atomic.Uint64
	micros atomic.Uint64 // nanoseconds would overflow within weeks where thousands wait at once
}

// Observe counts one duration.
func (h *Histogram) Observe(took time.Duration) { h.Add(1, took) }

// Add counts the same duration n times.
func (h *Histogram) Add(n int, took time.Duration) {
	took = max(took, 1)
	h.counts[min(bits.Len64(uint64((took-1)/firstBound)), Buckets)].Add(uint64(n))
	h.micros.Add(uint64((took*time.Duration(n) + time.Microsecond/2) / time.Microsecond))
}

// Read returns what has been counted so far.
func (h *Histogram) Read() Times {
	t := Times{Micros: h.micros.Load()}
	for i := range t.Counts {
		t.Counts[i] = h.counts[i].Load()
	}
	return t
}

// Times is the content of a Histogram.
type Times struct {
	Counts [Buckets + 1]uint64 `json:"counts"` // by bucket; the last has no bound
	Micros uint64              `json:"micros"` // the sum
}

// Count returns how many durations there are.
func (t Times) Count() (n uint64) {
	for _, c := range t.Counts {
		n += c
	}
	return n
}

// Plus returns the durations of both.
func (t Times) Plus(o Times) Times {
	for i := range t.Counts {
		t.Counts[i] += o.Counts[i]
	}
	t.Micros += o.Micros
	return t
}

// Since returns what has been added since an earlier reading of the same histogram.
func (t Times) Since(earlier Times) Times {
	for i := range t.Counts {
		t.Counts[i] -= earlier.Counts[i]
	}
	t.Micros -= earlier.Micros
	return t
}

// Mean returns the mean duration, 0 if there is none.
func (t Times) Mean() time.Duration {
	return time.Duration(t.Micros/max(1, t.Count())) * time.Microsecond
}

// Quantile estimates the duration that the share q of all stay within, as Prometheus does:
// linearly within a bucket, and no longer than the last bound. It is 0 if there is none.
func (t Times) Quantile(q float64) time.Duration {
	rank := q * float64(t.Count())
	if rank == 0 {
		return 0
	}
	var low time.Duration
	for i, n := range t.Counts[:Buckets] {
		if rank <= float64(n) {
			return low + time.Duration(float64(Bound(i)-low)*rank/float64(n))
		}
		rank, low = rank-float64(n), Bound(i)
	}
	return low
}
