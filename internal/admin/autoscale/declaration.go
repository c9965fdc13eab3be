package autoscale

import (
	"fmt"
	"time"
)

// Space is the system space that holds the declarations and the status of units, as JSON.
const Space = "spacegrid.units"

// MaxInstances is the largest limit that a declaration may give.
const MaxInstances = 1000

// DeclarationKey returns the key of a unit's [Declaration] in [Space].
func DeclarationKey(unit string) string { return "declaration/" + unit }

// Declaration holds the limits and targets of a unit. It has no field for the program to run, so
// whoever can write to the grid cannot make a provisioner execute anything.
type Declaration struct {
	Unit      string        `json:"unit"`
	Instances Range         `json:"instances"` // workers, and members that have the unit
	Target    Target        `json:"target"`
	DownAfter time.Duration `json:"down_after_ns"`    // how long the need must stay lower before instances stop
	Members   Range         `json:"members,omitzero"` // zero: the declaration does not limit the members
	Override  Override      `json:"override,omitzero"`
}

// Range is a lower and an upper limit, both inclusive.
type Range struct {
	Min int `json:"min"`
	Max int `json:"max"`
}

func (r Range) clamp(n int) int { return min(max(n, r.Min), r.Max) }

// Target is the load that one instance should carry. A zero field turns its signal off.
type Target struct {
	Concurrency float64 `json:"concurrency,omitempty"` // calls that run or wait
	CPU         float64 `json:"cpu,omitempty"`         // share of the instance's processor limit
	Jobs        float64 `json:"jobs,omitempty"`        // jobs that are due or claimed
}

// Override replaces the limits on instances for a time, for example before a known peak.
type Override struct {
	Instances Range     `json:"instances"`
	Until     time.Time `json:"until"`
}

// Limits returns the limits on instances that hold at a time.
func (d Declaration) Limits(now time.Time) Range {
	if now.Before(d.Override.Until) {
		return d.Override.Instances
	}
	return d.Instances
}

// Validate checks the limits of a declaration that did not come from [Parse].
func (d Declaration) Validate() error {
	ranges := []Range{d.Instances}
	if !d.Override.Until.IsZero() {
		ranges = append(ranges, d.Override.Instances)
	}
	for _, r := range ranges {
		if r.Min < 0 || r.Min > r.Max || r.Max < 1 || r.Max > MaxInstances {
			return fmt.Errorf("a minimum of %d and a maximum of %d instances: the maximum must be from 1 to %d, and the minimum from 0 to the maximum", r.Min, r.Max, MaxInstances)
		}
	}
	if m := d.Members; m != (Range{}) && (m.Min < 1 || m.Min > m.Max || m.Max > MaxMembers) {
		return fmt.Errorf("a minimum of %d and a maximum of %d members: both must be from 1 to %d, in that order", m.Min, m.Max, MaxMembers)
	}
	return nil
}
