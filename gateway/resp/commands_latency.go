package resp

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// LATENCY LATEST, HISTORY and RESET. The only event is "command": a timed batch that has reached the threshold.

const (
	latencySetting = "latency-monitor-threshold"
	latencyEvent   = "command"
	// maxLatencySamples limits the history. Beyond it, the oldest sample is dropped.
	maxLatencySamples = 160
)

// latencySample is the longest batch that has ended in one second.
type latencySample struct{ unix, millis int64 }

// latencyHistory keeps the latest samples.
type latencyHistory struct {
	thresholdMillis atomic.Int64 // 0: nothing is sampled

	mu      sync.Mutex
	samples []latencySample // oldest first
	longest int64           // since the last reset
}

// reaches reports whether a duration is to be sampled.
func (l *latencyHistory) reaches(took time.Duration) bool {
	threshold := l.thresholdMillis.Load()
	return threshold > 0 && took.Milliseconds() >= threshold
}

func (l *latencyHistory) add(at time.Time, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := latencySample{at.Unix(), took.Milliseconds()}
	l.longest = max(l.longest, s.millis)
	if n := len(l.samples); n > 0 && l.samples[n-1].unix == s.unix {
		l.samples[n-1].millis = max(l.samples[n-1].millis, s.millis)
		return
	}
	l.samples = append(l.samples[max(0, len(l.samples)+1-maxLatencySamples):], s)
}

func (l *latencyHistory) read() (samples []latencySample, longest int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.samples), l.longest
}

// reset drops the samples, and reports whether there were any.
func (l *latencyHistory) reset() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	had := len(l.samples) > 0
	l.samples, l.longest = nil, 0
	return had
}

func latencyLatest(cs *connState, _ Command) {
	samples, longest := cs.commands.latency.read()
	if len(samples) == 0 {
		cs.out.Array(0)
		return
	}
	last := samples[len(samples)-1]
	cs.out.Array(1)
	cs.out.Array(4)
	cs.out.BulkString(latencyEvent)
	cs.out.Int(last.unix)
	cs.out.Int(last.millis)
	cs.out.Int(longest)
}

func latencySamples(cs *connState, c Command) {
	var samples []latencySample
	if isLatencyEvent(c.Args[2]) {
		samples, _ = cs.commands.latency.read()
	}
	cs.out.Array(len(samples))
	for _, s := range samples {
		cs.out.Array(2)
		cs.out.Int(s.unix)
		cs.out.Int(s.millis)
	}
}

func latencyReset(cs *connState, c Command) {
	chosen := len(c.Args) == 2 || slices.ContainsFunc(c.Args[2:], isLatencyEvent)
	cs.replyBool(chosen && cs.commands.latency.reset(), nil)
}

func isLatencyEvent(name []byte) bool { return string(name) == latencyEvent }
