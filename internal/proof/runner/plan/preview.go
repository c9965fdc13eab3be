package plan

import (
	"cmp"
	"slices"
	"time"
)

// Start is a part with the time at which it starts.
type Start struct {
	Part
	At time.Duration
}

// Preview returns what [Next] starts over a whole run, if every part takes as long as its estimate.
func Preview(waiting []Part, cores float64, left time.Duration) []Start {
	waiting = slices.Clone(waiting)
	var starts []Start
	var running []Running
	for now := time.Duration(0); ; {
		for _, p := range Next(waiting, running, cores, left-now) {
			starts, running = append(starts, Start{p, now}), append(running, Running{Part: p})
			waiting = slices.DeleteFunc(waiting, func(w Part) bool { return w.ID == p.ID })
		}
		if len(running) == 0 {
			return starts
		}
		soonest := slices.MinFunc(running, func(a, b Running) int { return cmp.Compare(a.Estimate()-a.For, b.Estimate()-b.For) })
		step := soonest.Estimate() - soonest.For
		now += step
		for i := range running {
			running[i].For += step
		}
		running = slices.DeleteFunc(running, func(r Running) bool { return r.For >= r.Estimate() })
	}
}
