package overview

import (
	"math"
	"slices"
)

// Rates are the operations per second on a space, over the last few seconds. They are counted where they
// are served, and estimated from samples under load.
type Rates struct {
	Reads  float64 `json:"reads"`
	Writes float64 `json:"writes"`
}

// sumRates gives the spaces their rates since an earlier view, which may be nil. They stay absent if
// no member has answered both views, or if one runs a release that does not count operations.
func (v *View) sumRates(before *View) {
	older := func(m Member) bool {
		return m.sample != nil && (m.sample.Process == nil || m.sample.Process.Spaces == nil)
	}
	if before == nil || slices.ContainsFunc(v.Members, older) {
		return
	}
	for i := range v.Members {
		was, is := sameLife(before.sampleOf(v.Members[i].Name), v.Members[i].sample)
		if is == nil {
			continue
		}
		add := func(rate *float64, from, to uint64) {
			*rate = math.Round((*rate+float64(to-min(from, to))/(is.Uptime-was.Uptime).Seconds())*10) / 10
		}
		for j := range min(len(v.Spaces), MaxSpaces) {
			s := &v.Spaces[j]
			if s.Rates == nil {
				s.Rates = &Rates{}
			}
			add(&s.Rates.Reads, was.Spaces[s.Name].Reads, is.Spaces[s.Name].Reads)
			add(&s.Rates.Writes, was.Spaces[s.Name].Writes, is.Spaces[s.Name].Writes)
		}
	}
}
