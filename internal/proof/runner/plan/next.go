package plan

import (
	"cmp"
	"slices"
	"time"
)

// overdue is the time assumed to remain for a part that has run beyond its estimate.
const overdue = time.Second

// Running is a part that has started.
type Running struct {
	Part
	For time.Duration
}

// Next returns the waiting parts that start now. They must be in the order of [Order]. Left is the time until every
// part must have ended. If nothing runs and nothing starts, no waiting part fits.
func Next(waiting []Part, running []Running, cores float64, left time.Duration) []Part {
	running = slices.Clone(running)
	var start []Part
	var reserved *Part // the first part that has to wait for others to end
	for _, p := range waiting {
		wait := earliest(p, running, cores)
		if wait+p.Estimate() > left {
			continue
		}
		if wait > 0 {
			reserved = cmp.Or(reserved, &p)
			continue
		}
		with := slices.Concat(running, []Running{{Part: p}})
		if reserved != nil && earliest(*reserved, with, cores) > earliest(*reserved, running, cores) {
			continue
		}
		start, running = append(start, p), with
	}
	return start
}

// earliest returns how long p has to wait if the running parts keep to their estimates.
func earliest(p Part, running []Running, cores float64) time.Duration {
	rest := slices.SortedFunc(slices.Values(running), func(a, b Running) int { return cmp.Compare(a.remaining(), b.remaining()) })
	var wait time.Duration
	for !fitsBeside(p, rest, cores) {
		wait, rest = rest[0].remaining(), rest[1:]
	}
	return wait
}

func (r Running) remaining() time.Duration { return max(r.Estimate()-r.For, overdue) }

// fitsBeside reports whether p may run beside others. Alone, any part may, however small the machine. The parts
// of one suite write to the same files, so they never overlap.
func fitsBeside(p Part, others []Running, cores float64) bool {
	used := p.Cores
	for _, r := range others {
		used += r.Cores
		if p.Quiet || r.Quiet || r.Suite == p.Suite || used > cores {
			return false
		}
	}
	return true
}
