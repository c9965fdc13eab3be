package hosting

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Deployments tracks the units that a member has announced at its start and has not deployed yet. Until it has, the
// member is not ready, and leaves the leadership to others. The set only shrinks: a unit that is deployed later, or
// again, does not move leaderships, since the other members may lack it. The zero value is empty.
type Deployments struct {
	mu    sync.Mutex
	steps map[string]string // what each unit is doing, by name
	done  chan struct{}     // closed when the last one has been deployed
}

// Begin announces units. It is called once, while the member is being opened.
func (d *Deployments) Begin(units []string) {
	d.steps, d.done = map[string]string{}, make(chan struct{})
	for _, unit := range units {
		d.steps[unit] = "it has not begun"
	}
	if len(units) == 0 {
		close(d.done)
	}
}

// Step notes what the deployment of a unit is doing. It ignores a unit that is not pending.
func (d *Deployments) Step(unit, step string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, pending := d.steps[unit]; pending {
		d.steps[unit] = step
	}
}

// End notes that a unit is deployed.
func (d *Deployments) End(unit string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, pending := d.steps[unit]; pending {
		if delete(d.steps, unit); len(d.steps) == 0 {
			close(d.done)
		}
	}
}

// Done returns a channel that is closed when no unit is pending. Call it only after Begin.
func (d *Deployments) Done() <-chan struct{} { return d.done }

// Pending calls each for the units that are not deployed yet, by name. each must not block.
func (d *Deployments) Pending(each func(unit, step string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, unit := range slices.Sorted(maps.Keys(d.steps)) {
		each(unit, d.steps[unit])
	}
}

// Database is what a member does with the tables that units declare. With the zero value, they fail the deployment.
type Database struct {
	// None makes them ordinary spaces.
	None bool
	// Reconcile answers the instances of a unit that wait for their tables: see package unittables.
	Reconcile func(ctx context.Context, unit string) error
}

type reopeningKey struct{}

// WithReopening returns a context whose views and eventual spaces are opened again after they have ended, for example
// because their space was dropped. report is called with the reason while one is not open, and with nil once it is
// again. It must not block.
func WithReopening(ctx context.Context, report func(error)) context.Context {
	return context.WithValue(ctx, reopeningKey{}, report)
}

// Reopening returns the function that WithReopening was given, or nil.
func Reopening(ctx context.Context) func(error) {
	report, _ := ctx.Value(reopeningKey{}).(func(error))
	return report
}
