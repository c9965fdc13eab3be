package surge

import (
	"fmt"
	"slices"
	"time"
)

// timelineStep is the interval for which goodput is reported over time.
const timelineStep = 500 * time.Millisecond

// outcome is what a caller learned about its request.
type outcome uint8

const (
	notSent outcome = iota
	succeeded
	refused // the server promised that the request had no effect
	timedOut
	failed // the request may have had an effect
)

// sample records one request.
type sample struct {
	reply
	id int
	// due counts from the start of the loop. The others count from due: until the send, and until the reply.
	due, lag, latency time.Duration
}

// Tally summarizes the requests of one loop. A reply after the deadline counts as a timeout.
type Tally struct {
	// Offered is the rate of requests that were sent, and Goodput that of successes.
	Offered float64 `json:"offered_per_second"`
	Goodput float64 `json:"goodput_per_second"`

	Succeeded  int    `json:"succeeded"`
	Refused    int    `json:"refused"`
	TimedOut   int    `json:"timed_out"`
	Failed     int    `json:"other_errors"`
	NotSent    int    `json:"not_sent"`
	FirstError string `json:"first_error,omitempty"`

	SuccessP50 float64 `json:"success_p50_ms"`
	SuccessP99 float64 `json:"success_p99_ms"`
	RefusalP99 float64 `json:"refusal_p99_ms"`
	// LagP99 is how late the generator sent its requests.
	LagP99 float64 `json:"generator_lag_p99_ms"`
	// Timeline is the goodput of the requests that were due in each 500 ms.
	Timeline []float64 `json:"goodput_per_second_by_500ms"`
}

// tally summarizes the samples that were due within the duration after the warm-up.
func tally(samples []sample, warmup, duration, deadline time.Duration) Tally {
	t := Tally{Timeline: make([]float64, (duration+timelineStep-1)/timelineStep)}
	var successes, refusals, lags []time.Duration
	var firstErrorAt time.Duration
	for _, s := range samples {
		at := s.due - warmup
		if at < 0 || at >= duration {
			continue
		}
		switch {
		case s.outcome == notSent:
			t.NotSent++
			continue
		case s.outcome == timedOut || s.latency > deadline:
			t.TimedOut++
		case s.outcome == succeeded:
			successes = append(successes, s.latency)
			t.Timeline[at/timelineStep]++
		case s.outcome == refused:
			refusals = append(refusals, s.latency)
		default:
			if t.Failed++; t.Failed == 1 || at < firstErrorAt {
				t.FirstError, firstErrorAt = s.text, at
			}
		}
		lags = append(lags, s.lag)
	}
	for i := range t.Timeline {
		t.Timeline[i] /= min(timelineStep, duration-time.Duration(i)*timelineStep).Seconds()
	}
	t.Succeeded, t.Refused = len(successes), len(refusals)
	t.Offered, t.Goodput = float64(len(lags))/duration.Seconds(), float64(t.Succeeded)/duration.Seconds()
	t.SuccessP50, t.SuccessP99 = percentile(successes, 50), percentile(successes, 99)
	t.RefusalP99, t.LagP99 = percentile(refusals, 99), percentile(lags, 99)
	return t
}

// unsuccessful counts the requests that did not succeed in time.
func (t *Tally) unsuccessful() int { return t.Refused + t.TimedOut + t.Failed + t.NotSent }

// timeoutShare returns the share of the requests that were sent which have timed out.
func (t *Tally) timeoutShare() float64 {
	return float64(t.TimedOut) / float64(max(1, t.Succeeded+t.Refused+t.TimedOut+t.Failed))
}

// percentile returns the nearest-rank percentile in milliseconds, or 0 without values. It sorts the values.
func percentile(values []time.Duration, percent int) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return float64(values[(len(values)*percent+99)/100-1]) / float64(time.Millisecond)
}

// checkOrders compares replies, however late, with the number of entries that are stored for each id. A complete
// order has size entries. It also counts the requests that had an effect without a timely acknowledgement.
func checkOrders(samples []sample, stored map[int]int, size int, deadline time.Duration) (unacknowledged int, err error) {
	var lost, phantom []int
	for _, s := range samples {
		switch n := stored[s.id]; {
		case s.outcome == succeeded && n != size:
			lost = append(lost, s.id)
		case n == 0:
		case s.outcome == refused || s.outcome == notSent:
			phantom = append(phantom, s.id)
		case s.outcome != succeeded || s.latency > deadline:
			unacknowledged++
		}
	}
	if len(lost)+len(phantom) > 0 {
		err = fmt.Errorf("surge: %d acknowledged sales have no complete order, and %d refused or unsent sales have one (the first is %s)",
			len(lost), len(phantom), orderKey(slices.Concat(lost, phantom)[0]))
	}
	return unacknowledged, err
}
