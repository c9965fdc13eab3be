package processingunit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// WorkOptions configure how the function of a [Claim], [Every] or [Watch] is run, or a [TimerWith]. Zero fields use
// their defaults. A value out of range panics when the function is added.
type WorkOptions struct {
	// Workers is the number of concurrent jobs of a Claim in each process; default 8. Schedules and
	// watches have one worker.
	Workers int
	// Attempts is how often a job or a change is tried before it becomes a dead letter; default 10, at
	// most 65,536. A schedule is retried until it succeeds.
	Attempts int
	// Pause is the backoff before the second attempt; default one second, at most an hour. It doubles
	// with each attempt, up to a minute. Jitter shortens it by up to a quarter.
	Pause time.Duration
	// Timeout limits one attempt; default one minute.
	Timeout time.Duration
	// Lease is how long it takes for a dead process's work to pass to another one; default 10 seconds,
	// from 100 ms to an hour. It is renewed while the work is running.
	Lease time.Duration
	// FinalRefusals makes a job of a Claim a dead letter at once if its function returns a [Refusal] or a
	// [Refuse] error. By default a refusal is retried like any other error. It needs a grid at level 10.
	FinalRefusals bool
}

// minLease leaves time to extend a claim.
const minLease = 100 * time.Millisecond

// withDefaults returns the options with their defaults, and without FinalRefusals, which only Claim has.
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
