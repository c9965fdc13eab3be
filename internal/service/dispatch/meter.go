package dispatch

import "time"

const (
	// window is the time over which the load is averaged.
	window     = 3 * time.Second
	bucketTime = 250 * time.Millisecond
	buckets    = int(window/bucketTime) + 1 // the newest one is incomplete

	// trendStep is the least time between two samples that a trend keeps, and longWindow its longest mean.
	trendStep  = 250 * time.Millisecond
	longWindow = 5 * time.Minute
)

// meter integrates the numbers of running and waiting calls over a sliding window. Sampling them would
// miss short calls. It advances only when it is used, so it needs no timer. Times count from any start.
type meter struct {
	running, waiting int
	at               time.Duration
	buckets          [buckets]bucket
}

type bucket struct {
	running, waiting    time.Duration // calls times duration
	completed, rejected int
}

// advance accounts for the time up to now, and returns the current bucket. Call it before changing
// running or waiting.
func (m *meter) advance(now time.Duration) *bucket {
	m.at = max(m.at, now-window-2*bucketTime) // every bucket is overwritten from there on
	for {
		i := int(m.at / bucketTime)
		b, end := &m.buckets[i%buckets], time.Duration(i+1)*bucketTime
		step := max(min(now, end)-m.at, 0)
		b.running += step * time.Duration(m.running)
		b.waiting += step * time.Duration(m.waiting)
		if m.at += step; now < end {
			return b
		}
		m.buckets[(i+1)%buckets] = bucket{}
	}
}

func (m *meter) rates(now time.Duration) (r Rates) {
	m.advance(now)
	span := (window + now%bucketTime).Seconds()
	for _, b := range m.buckets {
		r.add(Rates{b.running.Seconds() / span, b.waiting.Seconds() / span, float64(b.rejected) / span, float64(b.completed) / span})
	}
	return r
}

// trend turns readings of a growing total into its rate. It is read on demand, so a mean may cover
// more time than was asked for.
type trend struct{ samples []sample }

type sample struct {
	at    time.Duration
	total float64
}

// rate records a reading, and returns the growth per second since the newest reading that is at least
// span old. Before there is one, the time without readings counts as idle, up to the length of window.
func (t *trend) rate(now time.Duration, total float64, span time.Duration) float64 {
	if n := len(t.samples); n == 0 || now-t.samples[n-1].at >= trendStep {
		t.samples = append(t.samples, sample{now, total})
	}
	for len(t.samples) > 1 && now-t.samples[1].at >= span {
		t.samples = t.samples[1:]
	}
	return (total - t.samples[0].total) / max(now-t.samples[0].at, window).Seconds()
}
