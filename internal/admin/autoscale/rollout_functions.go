package autoscale

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// A function is broken if its share of failed calls is brokenExcess above that of the old version. That takes
	// functionCalls failures, or finalFailures at the end of a rollout, which waits up to functionTime for calls.
	brokenExcess  = 0.5
	functionCalls = 10
	finalFailures = 3
	functionTime  = 10 * time.Second
)

// functionTrials compares the versions function by function. One that always fails but is seldom called would
// vanish in the sum of all calls.
type functionTrials struct {
	seen          map[string]map[string]Calls // by process, at the last count
	before, after map[string]Calls            // by function, of the old and the new version
}

// count adds the calls since the last time. to is the new version.
func (f *functionTrials) count(processes []Process, to string) {
	if f.seen == nil {
		f.before, f.after = map[string]Calls{}, map[string]Calls{}
	}
	seen := make(map[string]map[string]Calls, len(processes))
	for _, p := range processes {
		key, sums := p.Name+" "+p.Version, f.before
		if seen[key] = p.Functions; p.Version == to {
			sums = f.after
		} else if f.seen == nil {
			continue
		}
		for name, calls := range p.Functions {
			last := f.seen[key][name]
			if calls.Total < last.Total || calls.Failed < last.Failed { // a member has restarted
				last = Calls{}
			}
			sums[name] = Calls{sums[name].Total + calls.Total - last.Total, sums[name].Failed + calls.Failed - last.Failed}
		}
	}
	f.seen = seen
}

// tried reports whether the new version has had enough calls of each function that the old one was called for.
func (f *functionTrials) tried() bool {
	for name, old := range f.before {
		if old.Total > 0 && f.after[name].Total < functionCalls {
			return false
		}
	}
	return true
}

// broken describes the first function that the new version has broken, or returns "".
func (f *functionTrials) broken(final bool) string {
	for _, name := range slices.Sorted(maps.Keys(f.after)) {
		now, old := f.after[name], f.before[name].failedShare()
		if now.failedShare()-old > brokenExcess && (now.Failed >= functionCalls || final && now.Failed >= finalFailures) {
			return fmt.Sprintf("%s: %d of %d calls failed on the new version, and %.1f%% on the old one", name, now.Failed, now.Total, 100*old)
		}
	}
	return ""
}
