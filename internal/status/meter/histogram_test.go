package meter

import (
	"testing"
	"time"
)

// A bucket takes its bound and not a nanosecond more.
func TestBucketsEndAtTheirBounds(t *testing.T) {
	for i := range Buckets {
		var h Histogram
		h.Observe(Bound(i))
		h.Add(2, Bound(i)+1)
		if got := h.Read().Counts; got[i] != 1 || got[i+1] != 2 {
			t.Errorf("around %s: %v", Bound(i), got)
		}
	}
}

// Quantiles are those of what was added between two readings.
func TestQuantilesSinceAReading(t *testing.T) {
	var h Histogram
	h.Add(1000, -time.Second)
	before := h.Read()
	h.Add(80, 150*time.Microsecond)
	h.Add(20, time.Hour)
	got := h.Read().Since(before)
	if a, b, none := got.Quantile(0.4), got.Quantile(0.99), (Times{}).Quantile(0.5); a != 150*time.Microsecond || b != Bound(Buckets-1) || none != 0 {
		t.Errorf("quantiles %s, %s, of nothing %s", a, b, none)
	}
}
