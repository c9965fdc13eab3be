package dispatch

import (
	"cmp"
	"slices"

	histogram "github.com/spacegrid/spacegrid/internal/status/meter"
)

// Function is the activity of one handler, queue, schedule, watch, service or route.
type Function struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	Running int64  `json:"running"`
	// These count since the start of the processes. Errors are failures, panics and timeouts.
	Runs    uint64 `json:"runs"`
	Errors  uint64 `json:"errors"`
	Refused uint64 `json:"refused"`
	Undone  uint64 `json:"undone"` // sagas
	// The rates are per second. They and the durations cover about the last ten seconds.
	Rate      float64 `json:"rate"`
	ErrorRate float64 `json:"error_rate"`
	// An instance reports Times. The sum of the instances has the figures below instead, unless there
	// was no run. P99 is capped at 6.5 s.
	Times histogram.Times `json:"times,omitzero"`
	Mean  float64         `json:"mean_ms,omitempty"`
	P99   float64         `json:"p99_ms,omitempty"`
}

// takeFunctions removes the functions from instances, and returns their sums by kind and name.
func takeFunctions(instances []Instance) (sums []Function) {
	for i := range instances {
		for _, f := range instances[i].Functions {
			at, found := slices.BinarySearchFunc(sums, f, func(a, b Function) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
			if !found {
				sums = slices.Insert(sums, at, Function{Kind: f.Kind, Name: f.Name})
			}
			s := &sums[at]
			s.Running, s.Runs, s.Errors, s.Refused, s.Undone = s.Running+f.Running, s.Runs+f.Runs, s.Errors+f.Errors, s.Refused+f.Refused, s.Undone+f.Undone
			s.Rate, s.ErrorRate, s.Times = s.Rate+f.Rate, s.ErrorRate+f.ErrorRate, s.Times.Plus(f.Times)
		}
		instances[i].Functions = nil
	}
	for i := range sums {
		s := &sums[i]
		s.Mean, s.P99, s.Times = s.Times.Mean().Seconds()*1000, s.Times.Quantile(0.99).Seconds()*1000, histogram.Times{}
	}
	return sums
}
