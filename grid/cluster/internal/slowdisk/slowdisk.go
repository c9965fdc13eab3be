// Package slowdisk decides whether a member's disk is so much slower than its peers' that another member should lead.
//
// The members sync a small record at the same time, and a [Detector] judges a series of such probes. Three rules keep it
// from moving leaders in vain:
//
//   - A disk is slow only in comparison with a majority of the members, since a commit needs a majority anyway.
//   - Time in which the member's process could not run does not count against its disk: see [Measure].
//   - Hysteresis: a disk becomes slow and recovers at different thresholds, and after different numbers of probes.
package slowdisk

import (
	"slices"
	"time"
)

const (
	// Floor is the shortest sync that can be slow, however fast the peers are.
	Floor = 50 * time.Millisecond
	// A sync is slow from slowFactor times the peers' on, and normal again below normalFactor times theirs or half of Floor.
	slowFactor   = 5
	normalFactor = 2
	// slowProbes in a row make a disk slow. It recovers after normalProbes normal ones with no slow one between them.
	slowProbes   = 5
	normalProbes = 30
)

// Probe is the result of one sync on a member and on each of its peers.
type Probe struct {
	Own Timing
	// Peers has the elapsed times of the peers that have answered, and Asked is the number of all peers.
	Peers []time.Duration
	Asked int
}

// majority returns the time within which a majority of the members has synced without this one. ok is false if too few
// have answered.
func (p *Probe) majority() (took time.Duration, ok bool) {
	needed := (p.Asked+1)/2 + 1
	if len(p.Peers) < needed {
		return 0, false
	}
	return slices.Sorted(slices.Values(p.Peers))[needed-1], true
}

func (p *Probe) slow() bool {
	peers, ok := p.majority()
	return ok && p.Own.Waited >= max(Floor, slowFactor*peers)
}

// normal goes by the elapsed time, because a busy process underestimates how long it has waited.
func (p *Probe) normal() bool {
	peers, _ := p.majority()
	return p.Own.Elapsed < max(Floor/2, normalFactor*peers)
}

// Detector judges the probes of one member. The zero value is ready.
type Detector struct {
	slow    bool
	against int // probes that contradict slow
}

// Observe returns whether the disk should count as slow after a probe. slow says whether it does now. If the caller
// fails to record a change, the next such probe returns it again.
func (d *Detector) Observe(slow bool, p Probe) bool {
	if slow != d.slow {
		*d = Detector{slow: slow}
	}
	switch {
	case !slow && p.slow():
		d.against++
		return d.against >= slowProbes
	case slow && p.normal():
		d.against++
		return d.against < normalProbes
	case !slow, p.slow():
		d.against = 0
	}
	return slow
}

// Suspects reports whether the last probe was slow, although the disk does not count as slow yet.
func (d *Detector) Suspects() bool { return !d.slow && d.against > 0 }
