package processingunit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// WorkOptions say how the function of a [Claim], [Every] or [Watch] is run. A zero field
// means its default; one out of range is a panic where the function is added.
type WorkOptions struct {
	// Workers is how many jobs of a Claim run at once in each process; default 8. Schedules
	// and watches have one.
	Workers int
	// Attempts is how often a job or a change is tried before it becomes a dead letter;
	// default 10, at most 65,536. A schedule is tried until it succeeds.
	Attempts int
	// Pause is the time before the second attempt, or a little less; default a second, at most
	// an hour. It doubles with each attempt, up to a minute.
	Pause time.Duration
	// Timeout is how long one attempt may take; default a minute.
	Timeout time.Duration
	// Lease is how long the work of a process that has died waits for another one; default 10
	// seconds, from 100 ms to an hour. It is extended while the work goes on.
	Lease time.Duration
}

// minLease leaves time to extend a claim.
const minLease = 100 * time.Millisecond

// withDefaults returns the options with their defaults.
func (o WorkOptions) withDefaults() WorkOptions {
	o = WorkOptions{
		Workers: cmp.Or(o.Workers, 8), Attempts: cmp.Or(o.Attempts, 10),
		Pause: cmp.Or(o.Pause, time.Second), Timeout: cmp.Or(o.Timeout, time.Minute), Lease: cmp.Or(o.Lease, 10*time.Second),
	}
	if min(o.Workers, o.Attempts) < 0 || o.Attempts > space.MaxAttempts ||
		min(o.Pause, o.Timeout) < 0 || o.Lease < minLease || max(o.Pause, o.Lease) > space.MaxClaimLease {
		panic(fmt.Sprintf("processingunit: options out of range: %+v", o))
	}
	return o
}
