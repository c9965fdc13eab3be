package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/internal/status/cost"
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
	// LastError is the latest of Errors, or of a worker's failures to get work. It is never modified.
	LastError *Failure `json:"last_error,omitempty"`
	// Partial names the spaces that its transactions have lately searched, although only some of their rows are in memory.
	Partial []string `json:"partial,omitempty"`
	// Cost counts its transactions since the start of the processes, except those of releases up to 0.7.0. Only the sum of
	// the instances has PerCall, and only an instance has Scans.
	Cost    cost.Totals   `json:"cost,omitzero"`
	PerCall *cost.PerCall `json:"per_call,omitempty"`
	Scans   []cost.Scan   `json:"scans,omitempty"`
	// Spans is zero unless the grid has had several groups.
	Spans cost.Spans `json:"spans,omitzero"`
}

// Failure is one error of a function.
type Failure struct {
	Error    string    `json:"error"`
	Instance string    `json:"instance,omitempty"` // set in the sum of the instances
	At       time.Time `json:"at"`                 // by the instance's clock
	Request  string    `json:"request,omitempty"`  // its id: see errcode.RequestID
}

// Functions returns the functions of the units in this process and in its workers, by unit. A function that
// several instances have is listed once for each.
func (d *Dispatcher) Functions() map[string][]Function {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := map[string][]Function{}
	for name, u := range d.units {
		if u.hosted != nil && u.hosted.spec.Functions != nil {
			all[name] = u.hosted.spec.Functions()
		}
		for l := range d.workers {
			all[name] = append(all[name], l.samples[name].Functions...)
		}
	}
	return all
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
			s.Cost = s.Cost.Plus(f.Cost)
			s.Spans.Add(f.Spans)
			if e := f.LastError; e != nil && (s.LastError == nil || e.At.After(s.LastError.At)) {
				s.LastError = &Failure{Error: e.Error, Request: e.Request, Instance: instances[i].Name, At: e.At}
			}
			s.Partial = slices.Compact(slices.Sorted(slices.Values(append(s.Partial, f.Partial...))))
		}
		instances[i].Functions = nil
	}
	for i := range sums {
		s := &sums[i]
		s.PerCall = s.Cost.PerCall()
		s.Mean, s.P99, s.Times = s.Times.Mean().Seconds()*1000, s.Times.Quantile(0.99).Seconds()*1000, histogram.Times{}
	}
	return sums
}
